#!/bin/sh
# sbom.sh BINARY DOCUMENT VERSION TIME writes the CycloneDX SBOM of a binary. TIME
# is the commit's, so that builds are reproducible.
set -eu
go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.9.0 bin \
	-json -std -noserial -licenses -version "$3" -output "$2.raw" "$1"
sed -e "s/(devel)/$3/g" -e "s/\"timestamp\": \"[^\"]*\"/\"timestamp\": \"$4\"/" "$2.raw" >"$2"
rm "$2.raw"
