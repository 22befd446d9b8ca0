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
