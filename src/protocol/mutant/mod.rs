//! Planted bugs: known mistakes of this family of systems, each of which the simulator must catch.
//!
//! A simulator that catches no planted bug proves nothing. A bug is planted by naming it in a node's
//! configuration, and the code calls [`Planted::is`] where the mistake would be. Without the `planted-bugs`
//! feature (any release build) that call is a constant `false`.

/// Declares [`Mutant`], and the list of its variants.
macro_rules! mutants {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The bugs that can be planted. `tools/sim/catches.rs` says how the simulator's random runs catch each of
        /// them.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Mutant {
            $($(#[$doc])* $name,)*
        }

        impl Mutant {
            /// Every mistake that can be planted.
            pub const ALL: &'static [Mutant] = &[$(Mutant::$name),*];
        }
    };
}

// Each file adds its bugs to the list, and hands it to the macro that is declared before it.
#[macro_use]
mod features;
#[macro_use]
mod redis;
#[macro_use]
mod loans;
#[macro_use]
mod strong;
mod cluster;

pub use cluster::Mutant;

/// Which mistake, if any, a machine has been given.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Planted {
    #[cfg(feature = "planted-bugs")]
    mutant: Option<Mutant>,
}

impl Planted {
    /// No mistake: the only value there is without the `planted-bugs` feature.
    pub const NONE: Planted = Planted {
        #[cfg(feature = "planted-bugs")]
        mutant: None,
    };

    /// Plants one mistake.
    #[cfg(feature = "planted-bugs")]
    #[must_use]
    pub fn one(mutant: Mutant) -> Self {
        Self { mutant: Some(mutant) }
    }

    /// Whether this mistake is to be made here.
    #[inline]
    #[cfg(feature = "planted-bugs")]
    #[must_use]
    pub fn is(self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    /// Whether this mistake is to be made here: never, in this build.
    #[inline]
    #[cfg(not(feature = "planted-bugs"))]
    #[must_use]
    pub const fn is(self, _mutant: Mutant) -> bool {
        false
    }
}
