#!/usr/bin/env bash
# Tries the checkout as if it was released. Nothing is published.
exec "$(dirname "$0")/../.ci/installs" release
