# `make release TAG=vX.Y.Z` publishes a release, and `make snapshot` only builds
# one. Builds are reproducible, which `make snapshot-test` checks. The Makefile
# sets STILE_COMMIT, STILE_BUILT, STILE_EPOCH and STILE_COUNT, because goreleaser finds no
# commit without a remote. .ci/pack makes the packages for PyPI, npm and Maven of
# these programs. `make deb` replaces the lists goos and goarch, so keep each on one line.
# See docs/internals/releasing.md.
version: 2
project_name: stile

before:
  hooks:
    - make dist-extras VERSION=v{{ .Version }} REF={{ if .IsSnapshot }}{{ .Env.STILE_COMMIT }}{{ else }}{{ .Tag }}{{ end }}

builds:
  - &build
    id: stiled
    binary: stiled
    dir: server
    main: ./cmd/stiled
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=false]
    ldflags:
      - -s -w
      - -X github.com/stile-lock/stile/server/buildinfo.version=v{{ .Version }}
      - -X github.com/stile-lock/stile/server/buildinfo.commit={{ .Env.STILE_COMMIT }}
      - -X github.com/stile-lock/stile/server/buildinfo.built={{ .Env.STILE_BUILT }}
    mod_timestamp: "{{ .Env.STILE_EPOCH }}"
  - <<: *build
    id: stile
    binary: stile
    dir: tools
    main: ./cmd/stile
    ldflags:
      - -s -w
      - -X github.com/stile-lock/stile/tools/cmd/stile/internal/cli.release=v{{ .Version }}
      - -X github.com/stile-lock/stile/tools/cmd/stile/internal/cli.commit={{ .Env.STILE_COMMIT }}
  - <<: *build
    id: stile-conformance
    binary: stile-conformance
    dir: conformance
    main: ./cmd/stile-conformance
    ldflags:
      - -s -w
      - -X main.release=v{{ .Version }}
      - -X main.commit={{ .Env.STILE_COMMIT }}

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    name_template: "stile_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    wrap_in_directory: true
    builds_info: &file
      owner: root
      group: root
      mode: 0755
      mtime: "{{ .Env.STILE_BUILT }}"
    files:
      - src: LICENSE
        info: &plain
          <<: *file
          mode: 0644
      - src: THIRD_PARTY_LICENSES
        info: *plain
      - src: bin/extras/doc
        dst: .
        info: *plain
      - src: server/deploy/systemd/*
        dst: systemd
        strip_parent: true
        info: *plain
      - src: bin/extras/man
        dst: man
        info: *plain
      - src: bin/extras/completions
        dst: completions
        info: *plain

nfpms:
  - &package
    id: deb
    package_name: stile
    formats: [deb]
    # A pre-release has a version such as 1.1.0~rc.1 in the package. GitHub would store the file with
    # a period for the tilde, under a name that checksums.txt doesn't list.
    file_name_template: '{{ replace .ConventionalFileName "~" "-" }}'
    vendor: Stile
    maintainer: The Stile authors <stile-lock@users.noreply.github.com>
    homepage: https://github.com/stile-lock/stile
    license: MIT
    section: net
    # In a deb, the first line is the summary.
    description: |-
      Lock server with fair queues, leases and fencing tokens
      Stile grants locks in order, ends them when their lease does, and gives
      each grant a token that only rises. A cluster can replicate the locks
      with Raft. This package has the node, its service, and the tools.
    mtime: "{{ .Env.STILE_BUILT }}"
    umask: 0o022
    contents:
      - src: server/deploy/systemd/stiled.service
        dst: /usr/lib/systemd/system/stiled.service
        file_info: &installed
          mode: 0644
          mtime: "{{ .Env.STILE_BUILT }}"
      - src: server/deploy/systemd/stiled.yaml
        dst: /etc/stile/stiled.yaml
        type: config|noreplace
        packager: rpm
        file_info: *installed
      # dpkg would stop an upgrade to ask about an edited configuration file, so postinstall.sh copies this one.
      - src: server/deploy/systemd/stiled.yaml
        dst: /usr/share/stile/stiled.yaml
        packager: deb
        file_info: *installed
      - src: server/deploy/systemd/sysusers.conf
        dst: /usr/lib/sysusers.d/stile.conf
        file_info: *installed
      - dst: /etc/stile
        type: dir
        file_info:
          mode: 0755
          mtime: "{{ .Env.STILE_BUILT }}"
      # postinstall.sh creates the group stile, and gives it this directory.
      - dst: /etc/stile/secrets
        type: dir
        file_info:
          mode: 0750
          mtime: "{{ .Env.STILE_BUILT }}"
      - src: LICENSE
        dst: /usr/share/doc/stile/copyright
        packager: deb
        file_info: *installed
      - src: THIRD_PARTY_LICENSES
        dst: /usr/share/doc/stile/THIRD_PARTY_LICENSES
        packager: deb
        file_info: *installed
      - src: bin/extras/doc/*.md
        dst: /usr/share/doc/stile/
        file_info: *installed
      - src: bin/extras/doc/deploy/grafana/*
        dst: /usr/share/doc/stile/deploy/grafana/
        file_info: *installed
      - src: bin/extras/doc/deploy/prometheus/*
        dst: /usr/share/doc/stile/deploy/prometheus/
        file_info: *installed
      - src: LICENSE
        dst: /usr/share/licenses/stile/LICENSE
        type: license
        packager: rpm
        file_info: *installed
      - src: THIRD_PARTY_LICENSES
        dst: /usr/share/licenses/stile/THIRD_PARTY_LICENSES
        type: license
        packager: rpm
        file_info: *installed
      - src: bin/extras/man-gz/*
        dst: /usr/share/man/man1/
        file_info: *installed
      - src: bin/extras/completions/bash/*
        dst: /usr/share/bash-completion/completions/
        file_info: *installed
      - src: bin/extras/completions/fish/*
        dst: /usr/share/fish/vendor_completions.d/
        file_info: *installed
      - src: bin/extras/completions/zsh/*
        dst: /usr/share/zsh/vendor-completions/
        packager: deb
        file_info: *installed
      - src: bin/extras/completions/zsh/*
        dst: /usr/share/zsh/site-functions/
        packager: rpm
        file_info: *installed
    scripts:
      postinstall: server/deploy/scripts/postinstall.sh
      preremove: server/deploy/scripts/preremove.sh
      postremove: server/deploy/scripts/postremove.sh
  - <<: *package
    id: rpm
    formats: [rpm]
    description: |-
      Stile grants locks in order, ends them when their lease does, and gives
      each grant a token that only rises. A cluster can replicate the locks
      with Raft. This package has the node, its service, and the tools.
    rpm:
      summary: Lock server with fair queues, leases and fencing tokens
      buildhost: stile

sboms:
  - artifacts: binary
    cmd: sh
    args: ["../server/deploy/sbom.sh", "$artifact", "$document", "v{{ .Version }}", "{{ .Env.STILE_BUILT }}"]
    # Each program has its own SBOM, because their dependencies differ.
    documents: ["stile_{{ .Version }}_{{ .Os }}_{{ .Arch }}.{{ .Binary }}.cdx.json"]
    env: ["HOME={{ .Env.HOME }}", "PATH={{ .Env.PATH }}"]

checksum:
  name_template: checksums.txt

# The signature names the workflow that made it, so there is no key to keep.
signs:
  - cmd: cosign
    artifacts: checksum
    signature: "${artifact}.sigstore.json"
    args: [sign-blob, --yes, "--bundle=${signature}", "${artifact}"]

# dpkg and rpm sort these versions by the time of the commit, and below the next release. The count of commits
# decides between commits of the same second, as after a rebase.
snapshot:
  version_template: "{{ incpatch .Version }}-source.{{ .Env.STILE_EPOCH }}.{{ .Env.STILE_COUNT }}.g{{ .Env.STILE_COMMIT }}"

# The Makefile passes the release's text with --release-notes. With `changelog: {disable: true}`,
# goreleaser would ignore that text.
release:
  github:
    owner: stile-lock
    name: stile
  prerelease: auto
  replace_existing_artifacts: true # so that a failed job can run again
