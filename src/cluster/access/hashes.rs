//! What is stored in place of a secret: a slow salted hash of a password, and a digest of a random secret.

use crate::limits::{PASSWORD_MEMORY_KIB_MAX, PASSWORD_PASSES_MAX};
use argon2::{Algorithm, Argon2, Block, Params, Version};
use gtstore_protocol::limits::access::PASSWORD_COST;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::text::hex;
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::layout::structs;
use std::fmt;
use subtle::ConstantTimeEq;

/// A hash of 256 bits. It is compared in constant time, and `Debug` hides it.
#[derive(Clone, Copy, Eq)]
pub struct Digest([u8; 32]);

/// The argon2id hash of a password, with the parameters that made it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PasswordHash {
    /// Memory in KiB, and passes over it.
    cost: (u32, u32),
    salt: u128,
    digest: Digest,
}

/// The memory in which hashes are computed. A thread that checks passwords keeps one: glibc neither reuses nor returns
/// blocks of this size and alignment, so allocating for each check would leave many of them behind.
#[derive(Default)]
pub struct HashMemory(Vec<Block>);

impl HashMemory {
    /// Allocates the memory for a hash that needs `kib` KiB. Every block is written, so that the pages are part of the
    /// process's resident memory from now on.
    #[must_use]
    pub fn resident(kib: u32) -> Self {
        let mut block = Block::default();
        block.as_mut().fill(1);
        Self(vec![block; kib as usize])
    }
}

structs! {
    PasswordHash { cost: Cost, salt, digest }
}

impl Digest {
    /// The SHA-256 of a secret. That is enough only for a secret that is too random to be guessed.
    #[must_use]
    pub fn of(secret: &Secret) -> Self {
        let mut digest = [0; 32];
        digest.copy_from_slice(
            ring::digest::digest(&ring::digest::SHA256, secret.expose().as_bytes()).as_ref(),
        );
        Self(digest)
    }

    /// The public name of a token: the start of its digest, in hex.
    #[must_use]
    pub fn id(&self) -> String {
        hex(self.id_bytes())
    }

    pub(super) fn id_bytes(&self) -> &[u8] {
        &self.0[..6]
    }
}

impl PartialEq for Digest {
    fn eq(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Digest(..)")
    }
}

impl Field for Digest {
    const BYTES_MIN: usize = 32;

    fn write(&self, out: &mut Writer) {
        out.raw(&self.0);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        reader.fixed().map(Self)
    }
}

impl PasswordHash {
    /// The salt, which is new whenever a password is set.
    #[must_use]
    pub fn salt(&self) -> u128 {
        self.salt
    }

    /// A hash that no password has. Checking against it makes an unknown user take as long as a known one.
    pub const NOBODY: Self = Self { cost: PASSWORD_COST, salt: 0, digest: Digest([0; 32]) };

    /// Hashes a password with a random `salt`, usually at [`PASSWORD_COST`]. Slow: never call it on an event loop.
    /// Returns `None` if argon2 rejects the cost.
    #[must_use]
    pub fn new(password: &Secret, salt: u128, cost: (u32, u32)) -> Option<Self> {
        Self::new_in(password, salt, cost, &mut HashMemory::default())
    }

    /// Like [`new`](Self::new), in memory that is used again.
    pub fn new_in(password: &Secret, salt: u128, cost: (u32, u32), memory: &mut HashMemory) -> Option<Self> {
        let params = Params::new(cost.0, cost.1, 1, None).ok()?;
        if memory.0.len() < params.block_count() {
            memory.0.resize(params.block_count(), Block::default());
        }
        let (mut digest, password) = ([0; 32], password.expose().as_bytes());
        let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        argon2
            .hash_password_into_with_memory(password, &salt.to_le_bytes(), &mut digest, &mut memory.0)
            .ok()?;
        Some(Self { cost, salt, digest: Digest(digest) })
    }

    /// Whether this hash costs as much as [`NOBODY`](Self::NOBODY), so that the time of a login does not reveal whether
    /// its user exists.
    #[must_use]
    pub fn has_usual_cost(&self) -> bool {
        self.cost == PASSWORD_COST
    }

    /// Whether this is the password. Slow: never call it on an event loop.
    #[must_use]
    pub fn verify(&self, password: &Secret, memory: &mut HashMemory) -> bool {
        Self::new_in(password, self.salt, self.cost, memory).is_some_and(|given| given.digest == self.digest)
    }
}

/// The encoding of a hash's cost. Decoding bounds the cost, since clients choose it and servers pay it.
struct Cost;

impl Field<Cost> for (u32, u32) {
    const BYTES_MIN: usize = 8;

    fn write(&self, out: &mut Writer) {
        out.u32(self.0);
        out.u32(self.1);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let (memory_kib, passes) = (reader.u32()?, reader.u32()?);
        let fits = (Params::MIN_M_COST..=PASSWORD_MEMORY_KIB_MAX).contains(&memory_kib)
            && (1..=PASSWORD_PASSES_MAX).contains(&passes);
        if fits { Ok((memory_kib, passes)) } else { Err(DecodeError::Invalid(name)) }
    }
}
