# One pull request a month for each ecosystem. Add the directory of each new manifest here.
# The release process sets the versions of Stile's own packages and images.
version: 2
updates:
  # The workflows pin their actions by commit, so only an update brings a fix.
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
  - package-ecosystem: gomod
    directories:
      - /.ci/api-go
      - /client
      - /client/examples
      - /client/stilecron
      - /conformance
      - /features
      - /protocol
      - /server
      - /server/deploy
      - /server/e2e
      - /tools
    schedule: {interval: monthly}
    groups:
      go: {patterns: ["*"]}
    ignore:
      - dependency-name: github.com/stile-lock/stile/*
  - package-ecosystem: npm
    directories: [/, /client/typescript, /client/typescript/test/runners]
    schedule: {interval: monthly}
    groups:
      npm: {patterns: ["*"]}
    ignore:
      - dependency-name: "*stile*"
  - package-ecosystem: pip
    directory: /client/python
    schedule: {interval: monthly}
    groups:
      python: {patterns: ["*"]}
    ignore:
      - dependency-name: stile-server
  - package-ecosystem: cargo
    directory: /client/rust
    schedule: {interval: monthly}
    groups:
      rust: {patterns: ["*"]}
  - package-ecosystem: maven
    directory: /client/java
    schedule: {interval: monthly}
    groups:
      java: {patterns: ["*"]}
    ignore:
      - dependency-name: io.github.stile-lock:*
  - package-ecosystem: docker
    directory: /server/deploy/docker
    schedule: {interval: monthly}
    ignore:
      - dependency-name: "*stile-lock/stile"
  - package-ecosystem: docker-compose
    directory: /server/deploy/docker
    schedule: {interval: monthly}
    ignore:
      - dependency-name: "*stile-lock/stile"
  - package-ecosystem: helm
    directory: /server/deploy/helm/stile
    schedule: {interval: monthly}
    ignore:
      - dependency-name: "*stile-lock/stile"
