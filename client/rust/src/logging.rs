//! The call of the logger. It is not in `driver`, because each record shows this module's path.

pub(crate) fn emit(level: log::Level, text: &str) {
    log::log!(target: "stile_lock", level, "{text}");
}
