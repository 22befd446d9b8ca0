// This folder is the public API. `machine` has the rules of the protocol, and `driver` runs them.
//
// - `lib.rs`: the exports
// - `client.rs`: the client, and its closing (SPEC.md 13.31)
// - `builder.rs`: its options, and its start (13.1)
// - `environment.rs`, `misspelt.rs`: the options in environment variables (13.26)
// - `url_file.rs`: the file with a URL (13.36)
// - `tls_settings.rs`: the TLS configuration that variables and a URL ask for
// - `blocking.rs`: the client for programs without async code
// - `key.rs`: keys (2.6, 13.19)
// - `acquire.rs`: the request for a lock (13.6)
// - `all.rs`: the request for several keys (13.21)
// - `lock.rs`: the guard of a lock
// - `release.rs`: the ways in which a program ends a lock (13.12, 13.24)
// - `scoped.rs`: `run` and `lead`
// - `once.rs`, `period.rs`, `sign_of_life.rs`: a job that runs once per period (13.23)
// - `resume.rs`: taking over a detached lock (13.22)
// - `holder.rs`: who holds a key (13.20)
// - `error.rs`, `event.rs`: plain values, which the machine uses too (13.14)
// - `hook.rs`: the events that a caller reports itself
// - `logging.rs`: the target and the module path of all lines that the driver logs
// - `fence.rs`: fenced writes to PostgreSQL (8.3)
// - `testing.rs`: the real server, for the tests of a program

#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![warn(missing_debug_implementations, missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod acquire;
mod all;
mod builder;
mod client;
mod driver;
mod environment;
mod error;
mod event;
mod holder;
mod hook;
mod key;
mod lock;
mod logging;
mod machine;
mod misspelt;
mod once;
mod period;
mod release;
mod resume;
mod scoped;
mod sign_of_life;
#[cfg(feature = "tls")]
mod tls_settings;
mod url_file;

#[cfg(feature = "blocking")]
pub mod blocking;
#[cfg(feature = "postgres")]
pub mod fence;
#[cfg(feature = "testing")]
pub mod testing;

#[cfg(test)]
mod tests;

pub use crate::acquire::{Acquire, AcquireFuture};
pub use crate::all::{AcquireAll, Locks};
pub use crate::builder::Builder;
pub use crate::client::Client;
pub use crate::error::{Error, ErrorKind, Result};
pub use crate::event::{Event, EventKind};
pub use crate::holder::{Holder, Watch};
pub use crate::key::key_of;
pub use crate::lock::Lock;
pub use crate::once::{Outcome, Record};
pub use crate::period::Period;
