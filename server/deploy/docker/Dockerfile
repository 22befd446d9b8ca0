# syntax=docker/dockerfile:1
# The node and the command line, without a shell. From the root of the repository:
#
#   docker build -f server/deploy/docker/Dockerfile -t stile .
#
# That compiles the programs. A release takes them from its archives instead, so that its SBOMs
# describe the image too: see image-release in the Makefile.
ARG PROGRAMS=build

FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
COPY . .
ARG TARGETOS TARGETARCH VERSION
# The workspace has modules that these programs do not need.
ENV CGO_ENABLED=0 GOWORK=off
RUN go mod edit -replace github.com/stile-lock/stile/protocol=../protocol server/go.mod && \
    go mod edit -replace github.com/stile-lock/stile/protocol=../protocol -replace github.com/stile-lock/stile/client=../client tools/go.mod
RUN make stiled stile GOOS=$TARGETOS GOARCH=$TARGETARCH VERSION=$VERSION && mkdir /state

# --build-context dist=DIRECTORY replaces this empty stage.
FROM scratch AS dist

FROM --platform=$BUILDPLATFORM golang:1.27 AS released
ARG TARGETARCH VERSION
COPY --from=dist checksums.txt stile_*_linux_$TARGETARCH.tar.gz /dist/
WORKDIR /dist
RUN sha256sum --check --ignore-missing checksums.txt && mkdir -p /src/bin /state && \
    tar -xzf "stile_${VERSION#v}_linux_$TARGETARCH.tar.gz" --strip-components=1 -C /src && \
    mv /src/stiled /src/stile /src/bin

FROM $PROGRAMS AS programs

FROM scratch
LABEL org.opencontainers.image.source=https://github.com/stile-lock/stile \
      org.opencontainers.image.licenses=MIT
COPY --from=programs /src/LICENSE /src/THIRD_PARTY_LICENSES /
COPY --from=programs /src/bin/stiled /stiled
COPY --from=programs /src/bin/stile /stile
# The node trusts these authorities unless --tls-ca is given.
COPY --from=programs /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=programs /usr/share/doc/ca-certificates/copyright /usr/share/doc/ca-certificates/copyright
COPY --from=programs --chown=65532:65532 --chmod=0700 /state /var/lib/stile
USER 65532:65532
# Without this, Docker treats a container that gets SIGHUP as stopped.
STOPSIGNAL SIGTERM
VOLUME /var/lib/stile
# The usual ports of --listen, --admin and --listen-forward.
EXPOSE 5625 5626 5628
# Docker's default, and / for `kubectl exec POD -- stile status`.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/
ENV STILE_STATE_DIR=/var/lib/stile
# Check only that the process answers: a node that waits for peers or copies the
# table must not be restarted. Set a different admin address with STILE_ADMIN,
# which the check reads too. Without an admin port, use docker run
# --no-healthcheck.
HEALTHCHECK --interval=10s --timeout=5s CMD ["/stiled", "--check", "healthz"]
ENTRYPOINT ["/stiled"]
