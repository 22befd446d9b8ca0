//! Tests against real servers. They need `make build` in the repository, OpenSSL and PostgreSQL.

mod behaviours;
mod blocked;
mod blocking;
mod children;
mod closing;
mod crowds;
mod exit;
mod fence;
mod plaintext;
mod programs;
mod release_token;
mod renewed_certificate;
mod runtimes;
mod security;
mod support;
mod telemetry;
mod testing;
mod url;
