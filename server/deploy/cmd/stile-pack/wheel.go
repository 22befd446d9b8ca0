package main

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"strings"
)

const wheelMetadata = `Metadata-Version: 2.4
Name: stile-server
Version: %s
Summary: %s
Project-URL: Source, %s
License-Expression: MIT
License-File: LICENSE
License-File: THIRD_PARTY_LICENSES
Requires-Python: >=3.15
Description-Content-Type: text/markdown

%s`

// wheels have the programs as scripts, which installers put beside python.
func wheels(r release) ([]file, error) {
	module, err := embedded.ReadFile("stile_server/__init__.py")
	if err != nil {
		return nil, err
	}
	name := "stile_server-" + r.version.pep440
	var all []file
	for _, b := range r.builds {
		files := []file{{name: "stile_server/__init__.py", text: module}, {name: "stile_server/py.typed"}}
		for _, p := range b.programs {
			files = append(files, file{name + ".data/scripts/" + p.name, p.text, true})
		}
		about := []byte("Wheel-Version: 1.0\nGenerator: stile-pack\nRoot-Is-Purelib: false\n")
		for _, tag := range b.wheelTags {
			about = fmt.Appendf(about, "Tag: py3-none-%s\n", tag)
		}
		info := name + ".dist-info/"
		files = append(files,
			file{name: info + "METADATA", text: fmt.Appendf(nil, wheelMetadata, r.version.pep440, summary, repository, r.description)},
			file{name: info + "WHEEL", text: about},
			file{name: info + "licenses/LICENSE", text: r.licence},
			file{name: info + "licenses/THIRD_PARTY_LICENSES", text: r.thirdParty})
		text, err := zipped(append(files, record(info+"RECORD", files)))
		if err != nil {
			return nil, err
		}
		all = append(all, file{name: name + "-py3-none-" + strings.Join(b.wheelTags, ".") + ".whl", text: text})
	}
	return all, nil
}

func record(name string, files []file) file {
	var text []byte
	for _, f := range files {
		sum := sha256.Sum256(f.text)
		text = fmt.Appendf(text, "%s,sha256=%s,%d\n", f.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(f.text))
	}
	return file{name: name, text: fmt.Appendf(text, "%s,,\n", name)}
}

// zipped compresses each file before it writes the header. Otherwise the sizes would
// follow in a data descriptor, and PyPI refuses archives with those.
func zipped(files []file) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, f := range files {
		small, err := deflated(f.text)
		if err != nil {
			return nil, err
		}
		header := &zip.FileHeader{
			Name: f.name, Method: zip.Deflate, CreatorVersion: 20, ReaderVersion: 20, CRC32: crc32.ChecksumIEEE(f.text),
			CompressedSize64: uint64(len(small)), UncompressedSize64: uint64(len(f.text)),
			ModifiedDate: 1<<5 | 1, //nolint:staticcheck // 1980-01-01; CreateRaw ignores Modified
		}
		header.SetMode(f.mode())
		w, err := archive.CreateRaw(header)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(small); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return out.Bytes(), err
}

func deflated(text []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := flate.NewWriter(&out, flate.DefaultCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(text); err != nil {
		return nil, err
	}
	err = w.Close()
	return out.Bytes(), err
}
