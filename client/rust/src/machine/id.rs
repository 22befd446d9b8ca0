use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

/// Names a call. A grant keeps the id of the call that acquired it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Id(pub(super) u64);

pub(crate) type IdMap<T> = HashMap<Id, T, BuildHasherDefault<IdHasher>>;
pub(super) type TokenMap = HashMap<u64, Id, BuildHasherDefault<IdHasher>>;

/// Ids come from a counter and tokens from the servers, so no user's input chooses them. They need
/// none of the default hasher's defence against attackers.
#[derive(Default)]
pub(crate) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("an id or a token is hashed as a u64");
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
