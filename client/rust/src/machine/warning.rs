//! The warnings about single locks and calls. One cause gives ten of them and a count (SPEC.md 13.34).

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use log::Level;

use super::{Id, Machine, NEVER, Time};

const MAX_SIMILAR: u64 = 10;
const COUNT_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Warnings {
    /// How many warnings have had each text.
    counts: HashMap<String, u64>,
    /// When the count of each text ends, earliest first.
    ends: VecDeque<(Time, String)>,
}

impl Warnings {
    pub fn due(&self) -> Time {
        self.ends.front().map_or(NEVER, |&(at, _)| at)
    }
}

/// Returns a warning without its keys, which are in quotes, and its details, which are in brackets.
fn text_of(warning: &str) -> String {
    let (mut text, mut is_quoted) = (String::new(), false);
    let mut characters = warning.chars();
    while let Some(character) = characters.next() {
        match (character, is_quoted) {
            ('"', _) => is_quoted = !is_quoted,
            ('\\', true) => _ = characters.next(),
            (_, true) => {}
            ('(', false) => break,
            _ => text.push(character),
        }
    }
    text.trim_end().replace(" :", ":")
}

impl Machine {
    /// Counts a warning, and returns whether it is to be logged.
    pub fn admits_warning(&mut self, warning: &str) -> bool {
        self.log_counts(self.now);
        let Warnings { counts, ends, .. } = &mut self.warnings;
        let count = counts.entry(text_of(warning)).or_insert_with_key(|text| {
            ends.push_back((self.now + COUNT_FOR, text.clone()));
            0
        });
        *count += 1;
        *count <= MAX_SIMILAR
    }

    pub(super) fn warn(&mut self, warning: String) {
        if self.admits_warning(&warning) {
            self.log(Level::Warn, warning);
        }
    }

    /// Ends the counts that are due at `until`, and returns their warnings.
    pub fn take_counts(&mut self, until: Time) -> Vec<String> {
        let Warnings { counts, ends, .. } = &mut self.warnings;
        let mut warnings = Vec::new();
        while let Some((_, text)) = ends.pop_front_if(|(at, _)| *at <= until) {
            let left_out = counts.remove(&text).unwrap_or_default().saturating_sub(MAX_SIMILAR);
            if left_out > 0 {
                warnings.push(format!("{left_out} similar warnings were left out: {text}"));
            }
        }
        warnings
    }

    pub fn log_counts(&mut self, until: Time) {
        for warning in self.take_counts(until) {
            self.log(Level::Warn, warning);
        }
    }

    /// Leaves a warning to the caller of `call`, unless that is gone.
    pub(super) fn warn_caller(&mut self, call: Id, warning: String) {
        if let Some(ticket) = self.calls.get(&call) {
            ticket.notes().warning = Some(warning.into());
        } else {
            self.log(Level::Warn, warning);
        }
    }
}
