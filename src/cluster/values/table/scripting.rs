//! The rows of the commands for scripts.

use super::{Flags, Own, Spec, container, counted, operator, session, write};
use crate::values::commands::scripts;

pub(super) const SCRIPTING: &[Spec] = &[
    write("eval", -3, counted(2), scripts::eval).with(Flags::SHRINKS).with(Flags::SCRIPT),
    write("evalsha", -3, counted(2), scripts::evalsha).with(Flags::SHRINKS).with(Flags::SCRIPT),
    container("function", &[session("function|flush", -2, Own::FunctionFlush)]),
    container(
        "script",
        &[
            session("script|exists", -3, Own::Script),
            operator("script|flush", -2, Own::Script),
            session("script|load", 3, Own::Script),
        ],
    ),
];
