//! What one key of a strong keyspace must do, one call at a time. It shares no logic with the node.

use bytes::Bytes;
use gtstore_protocol::wire::client::{Action, Command, Condition, Effect, Status};

/// One call on a key. Calls that failed are left out of a history, so they must have had no effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Op {
    pub(super) start_us: u64,
    pub(super) end_us: u64,
    pub(super) event: Event,
    /// If this call gives a value its TTL: when that value expires.
    pub(super) life: Life,
}

/// A call with its outcome.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Event {
    /// A get found this value and version.
    Read(Option<Bytes>, u64),
    /// A command had this effect.
    Done(Command, Effect),
    /// A write with this version's context was refused, because the key had changed.
    Changed(u64),
    /// A command may take effect once, at any time after its start.
    Unknown(Command),
    /// Faults beyond the guarantees have left the key in an arbitrary state.
    Lapse,
}

/// When a value expires.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum Life {
    #[default]
    Endless,
    /// The value does not expire before `from_us`. No call that starts after `until_us` finds it.
    Ends { from_us: u64, until_us: u64 },
    /// The value was found after faults beyond the guarantees, so its TTL is unknown and it may expire at any time.
    Any,
}

/// A key between two calls.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct State {
    pub(super) value: Option<Bytes>,
    life: Life,
    /// The highest version that any client has seen.
    version: u64,
    /// True if the value has a version above `version`, which no client has seen yet.
    is_newer: bool,
    /// True after faults beyond the guarantees: nothing is known until a call reads or replaces the value.
    is_any: bool,
}

impl Event {
    /// The version that the reply named, if the key had a value.
    pub(super) fn version(&self) -> Option<u64> {
        match *self {
            Event::Read(_, version) | Event::Done(_, Effect { version, .. }) => {
                (version > 0).then_some(version)
            }
            Event::Changed(_) | Event::Unknown(_) | Event::Lapse => None,
        }
    }

    /// The sort key for calls whose reply named a version: they take effect in this order. Among the calls of one
    /// version, the one that wrote it comes first.
    pub(super) fn rank(&self) -> Option<(u64, bool)> {
        let stores = matches!(
            self,
            Event::Done(Command { action: Action::Put(_) | Action::Add(_) | Action::Append(_), .. }, _)
        );
        self.version().map(|version| (version, !stores || self.is_read_only()))
    }

    pub(super) fn is_read_only(&self) -> bool {
        match self {
            Event::Read(..) | Event::Changed(_) => true,
            Event::Done(command, effect) => effect.status != Status::Applied || command.action == Action::Ttl,
            Event::Unknown(_) | Event::Lapse => false,
        }
    }
}

impl State {
    /// The state after a call, or `None` if the call cannot have its outcome in this state.
    pub(super) fn after(&self, op: &Op) -> Option<Self> {
        if self.is_any {
            return self.after_lapse(op);
        }
        if matches!(self.life, Life::Ends { until_us, .. } if op.start_us > until_us) {
            return None;
        }
        match &op.event {
            Event::Read(value, version) => self.with_version(*version).filter(|_| self.value == *value),
            Event::Changed(version) => self.may_fail(&Condition::Version(*version)).then(|| self.clone()),
            Event::Done(command, Effect { status: Status::Unmet, version, .. }) => {
                self.with_version(*version).filter(|state| state.may_fail(&command.condition))
            }
            Event::Done(command, effect) => {
                let mut next = self.meeting(&command.condition)?;
                let is_right = match next.act(&command.action, op.life) {
                    Err(status) => effect.status == status,
                    Ok(_) if effect.status != Status::Applied => false,
                    Ok(_) if command.action == Action::Ttl => self.may_have_left(effect.number, op),
                    Ok(number) => effect.number == number,
                };
                next.with_version(effect.version).filter(|_| is_right)
            }
            Event::Unknown(command) => {
                let mut next = self.meeting(&command.condition)?;
                next.act(&command.action, op.life).ok().map(|_| next)
            }
            Event::Lapse => Some(Self { is_any: true, ..Self::default() }),
        }
    }

    /// The state after the value has expired, if it may do so by `by_us`.
    pub(super) fn expired(&self, by_us: u64) -> Option<Self> {
        let may_end = match self.life {
            Life::Endless => false,
            Life::Ends { from_us, .. } => from_us <= by_us,
            Life::Any => true,
        };
        may_end.then(|| self.emptied())
    }

    fn emptied(&self) -> Self {
        Self { version: self.version, ..Self::default() }
    }

    fn after_lapse(&self, op: &Op) -> Option<Self> {
        let holding = |value: &Bytes, version, life| Self {
            value: Some(value.clone()),
            version,
            life,
            ..Self::default()
        };
        Some(match &op.event {
            Event::Read(None, _) | Event::Done(_, Effect { version: 0, .. }) => Self::default(),
            Event::Read(Some(value), version) => holding(value, *version, Life::Any),
            Event::Done(Command { action: Action::Put(value), .. }, effect)
                if effect.status == Status::Applied =>
            {
                holding(value, effect.version, op.life)
            }
            Event::Done(..) | Event::Changed(_) | Event::Lapse => self.clone(),
            Event::Unknown(_) => return None,
        })
    }

    /// Returns this state with the version that a reply named, or `None` if that is impossible. Versions rise, even
    /// across deletes.
    fn with_version(&self, version: u64) -> Option<Self> {
        let fits = match self.value {
            None => version == 0,
            Some(_) if self.is_newer => version > self.version,
            Some(_) => version == self.version,
        };
        fits.then(|| Self { version: version.max(self.version), is_newer: false, ..self.clone() })
    }

    /// Returns this state if a command's condition can hold in it, and otherwise `None`.
    fn meeting(&self, condition: &Condition) -> Option<Self> {
        if let Condition::Version(version) = condition {
            return self.with_version(*version);
        }
        (!self.may_fail(condition)).then(|| self.clone())
    }

    fn may_fail(&self, condition: &Condition) -> bool {
        match condition {
            Condition::Always => false,
            Condition::Absent => self.value.is_some(),
            Condition::Exists => self.value.is_none(),
            Condition::Version(version) => self.is_newer || self.with_version(*version).is_none(),
            Condition::Value(value) => self.value.as_ref() != Some(value),
            _ => false,
        }
    }

    /// Whether a call may correctly report this remaining TTL.
    fn may_have_left(&self, left_ms: i64, op: &Op) -> bool {
        match (self.life, u64::try_from(left_ms)) {
            (Life::Endless, _) => left_ms == -1,
            (Life::Ends { until_us, .. }, Ok(left_ms)) => op.start_us + left_ms * 1000 <= until_us,
            (Life::Ends { .. }, Err(_)) => false,
            (Life::Any, _) => true,
        }
    }

    /// Applies an action, and returns the number that its reply must have.
    fn act(&mut self, action: &Action, life: Life) -> Result<i64, Status> {
        let kept = if self.value.is_some() { self.life } else { life };
        match action {
            Action::Put(value) => self.store(value.clone(), life),
            Action::Delete => *self = self.emptied(),
            Action::Add(by) => {
                let text = String::from_utf8_lossy(self.value.as_deref().unwrap_or(b"0"));
                let number: i64 = text.parse().map_err(|_| Status::NotANumber)?;
                let sum = number.checked_add(*by).ok_or(Status::Overflow)?;
                self.store(sum.to_string().into(), kept);
                return Ok(sum);
            }
            Action::Append(suffix) => {
                let value = [self.value.as_deref().unwrap_or_default(), suffix].concat();
                let length = value.len() as i64;
                self.store(value.into(), kept);
                return Ok(length);
            }
            Action::Expire(_) | Action::Persist | Action::Ttl if self.value.is_none() => {
                return Err(Status::Missing);
            }
            Action::Expire(_) => self.life = life,
            Action::Persist => self.life = Life::Endless,
            _ => {}
        }
        Ok(0)
    }

    fn store(&mut self, value: Bytes, life: Life) {
        (self.value, self.life, self.is_newer) = (Some(value), life, true);
    }
}
