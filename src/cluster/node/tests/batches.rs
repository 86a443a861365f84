//! Batches: what is said of one member must reach that member alone, and a batch must do what its members would do
//! one by one. Each scenario also runs with the planted bug that it guards against.

use super::*;
use crate::limits::{REPLY_TABLE_MS, SETTLE_MS, UNOWED_ROWS_MAX};
use gtstore_protocol::limits::{BATCH_REQUESTS_MAX, REQUEST_TTL_MS_MAX};
use gtstore_protocol::ring::Conflict;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::{DATA_REQUEST, RequestRef};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::Decoder;
use gtstore_protocol::wire::pack::Packer;
use proptest::prelude::*;
use proptest::{collection, option};

const HIGHER: Stamp = Stamp(1 << 40);

impl Stage {
    /// These requests arrive in one turn, each with its time limit. Their ids are their indexes.
    fn ask_within(&mut self, requests: impl IntoIterator<Item = (DataRequest, u32)>) {
        let (mut out, mut packer, mut decoder) = (Writer::default(), Packer::default(), Decoder::default());
        packer.turn_on();
        for ((request, ttl_ms), id) in requests.into_iter().zip(0..) {
            let body = encoded(TimeLeft { ttl_ms, sent_us: self.now_us }, request);
            packer.add(&mut out, (DATA_REQUEST, RequestId(id)), |out| out.raw(&body));
        }
        packer.close(&mut out);
        decoder.extend(&out.into_bytes());
        // A pack of a few requests is passed on as one frame, and a longer pack is split into its requests.
        let frames = std::iter::from_fn(|| decoder.next_frames(1 << 20, Some((DATA_REQUEST, 12))).unwrap());
        self.tell(Input::Requests(frames.map(|frame| (CLIENT, frame)).collect()));
    }

    fn ask_all(&mut self, requests: impl IntoIterator<Item = DataRequest>) {
        self.ask_within(requests.into_iter().map(|request| (request, 2000)));
    }

    /// The answers since the last call, with their requests' ids.
    fn answers(&mut self) -> Vec<(u64, DataReply)> {
        let replies = self.out.extract_if(.., |output| matches!(output, Output::Reply { .. }));
        let answer = |output| match output {
            Output::Reply { request, message: ClientReply::Data(reply), .. } => (request.0, reply),
            other => panic!("{other:?}"),
        };
        replies.map(answer).collect()
    }

    /// The ids of the requests that have succeeded since the last call.
    fn succeeded(&mut self) -> Vec<u64> {
        let answers = self.answers().into_iter();
        answers
            .filter(|(_, reply)| !matches!(reply.result, DataResult::Refused(_)))
            .map(|(id, _)| id)
            .collect()
    }

    /// The batches of writes that a peer was sent, each with its keys.
    fn batches(&mut self, peer: u32) -> Vec<(RequestId, Vec<u8>)> {
        let batches = self.asked(peer).into_iter().filter_map(|(id, message)| match message {
            PeerRequest::Store { records, .. } => {
                Some((id, records.iter().map(|record| record.unwrap().key[0]).collect()))
            }
            _ => None,
        });
        batches.collect()
    }

    /// Delivers these records to node 1 as one batch of writes from node 2.
    fn receive(&mut self, records: &[Records]) {
        let bytes: Bytes = records.iter().flat_map(|one| one.bytes.clone()).collect();
        let (time_left, records) = (TimeLeft::default(), Records { bytes, ..records[0] });
        let message = PeerRequest::Store { time_left, fence: Fence(0), owed_to: None, records };
        self.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    }

    fn last_reply(&self) -> Option<&PeerReply> {
        self.out.iter().rev().find_map(|output| match output {
            Output::PeerReply { message, .. } => Some(message),
            _ => None,
        })
    }

    fn pass_ms(&mut self, ms: u64) {
        self.now_us += ms * 1000;
        self.tell(Input::Tick);
    }
}

fn encoded(time_left: TimeLeft, request: DataRequest) -> Bytes {
    let mut out = Writer::default();
    ClientRequest::Data { time_left, request }.encode(&mut out);
    out.into_bytes()
}

fn put_at(key: u8) -> DataRequest {
    let mut request = put(5, None, "ours");
    request.terms_mut().key = vec![key].into();
    request
}

fn get_at(key: u8) -> DataRequest {
    DataRequest::Get { terms: Terms { key: vec![key].into(), ..terms() } }
}

/// The record of the client's write [`put_at`], as node 2 sends it when it coordinates that write.
fn record_at(key: u8) -> Records {
    let object = object_of(2, Stamp(7));
    let write = (OpId { client: ClientId(5), seq: 1 }, object.siblings()[0].dot);
    Records::one(place(), Some(write), &[key], &object)
}

fn stored_except(index: u16, exception: Exception) -> PeerReply {
    PeerReply::Stored { exceptions: vec![(index, exception)] }
}

fn three_owners(planted: Planted) -> Stage {
    Stage::opened(SimDisk::default(), &table(1, settled(&[1, 2, 3])), Options { planted, ..options("node1") })
}

/// Checks that a scenario holds, and that it does not with this bug.
fn guards_against(mutant: Mutant, holds: impl Fn(&mut Stage) -> bool) {
    assert!(holds(&mut three_owners(Planted::NONE)));
    assert!(!holds(&mut three_owners(Planted::one(mutant))), "{mutant:?} goes unnoticed");
}

/// Writes these keys in one batch, which is then durable here. Returns its id.
fn begin(stage: &mut Stage, keys: &[u8]) -> RequestId {
    stage.ask_all(keys.iter().copied().map(put_at));
    stage.sync();
    let sent = stage.batches(2);
    assert_eq!(stage.batches(3), [(sent[0].0, keys.to_vec())]);
    sent[0].0
}

#[test]
fn an_acknowledgement_says_nothing_of_an_earlier_batch() {
    guards_against(Mutant::CumulativeAck, |stage| {
        let (_lost, later) = (begin(stage, b"abc"), begin(stage, b"de"));
        stage.answer(2, later, PeerReply::STORED);
        stage.succeeded() == [0, 1]
    });
}

#[test]
fn a_late_acknowledgement_says_nothing_of_the_next_batch_in_its_row() {
    guards_against(Mutant::ReuseRequestId, |stage| {
        let first = begin(stage, b"ab");
        [2, 3].into_iter().for_each(|peer| stage.answer(peer, first, PeerReply::STORED));
        assert_eq!(stage.succeeded(), [0, 1]);
        stage.tell(Input::LinkDown { peer: NodeId(2), lane: Lane::Foreground });
        stage.link(2);
        begin(stage, b"cd");
        stage.answer(2, first, PeerReply::STORED);
        stage.succeeded().is_empty()
    });
}

#[test]
fn a_write_that_is_refused_in_the_middle_of_a_batch_goes_on_alone() {
    guards_against(Mutant::CoverRefusal, |stage| {
        let batch = begin(stage, b"abc");
        stage.answer(2, batch, stored_except(1, Exception::Refused(Refusal::Full)));
        if stage.succeeded() != [0, 2] {
            return false;
        }
        let (alone, keys) = stage.batches(3).remove(0);
        stage.answer(3, alone, PeerReply::STORED);
        keys == b"b" && stage.succeeded() == [1] && stage.node.hints_kept() > 0
    });
}

#[test]
fn only_the_outranked_write_of_a_batch_is_raised() {
    guards_against(Mutant::ExceptionToFirst, |stage| {
        let batch = begin(stage, b"abc");
        stage.answer(2, batch, stored_except(1, Exception::Below(HIGHER)));
        let at_once = stage.succeeded();
        let (alone, keys) = stage.batches(2).remove(0);
        stage.sync();
        stage.answer(3, batch, PeerReply::STORED);
        assert!(stage.succeeded().is_empty(), "node 3 has only the old stamp");
        stage.answer(2, alone, PeerReply::STORED);
        at_once == [0, 2] && keys == b"b" && stage.succeeded() == [1]
    });
}

#[test]
fn a_silent_owner_does_not_keep_an_answered_batch() {
    guards_against(Mutant::AwaitSilentOwner, |stage| {
        let batch = begin(stage, b"ab");
        stage.answer(2, batch, PeerReply::STORED);
        stage.pass_ms(SETTLE_MS);
        stage.node.requests_in_hand() == 0
    });
}

#[test]
fn a_batch_is_acknowledged_when_it_is_synced_not_when_it_is_written() {
    guards_against(Mutant::AckWrittenForSynced, |stage| {
        stage.receive(&b"ab".map(record_at));
        stage.tell(Input::TurnEnd { is_calm: true });
        stage.tell(Input::Disk(DiskEvent::Written(stage.node.engine().last_request())));
        let has_waited = stage.last_reply().is_none();
        stage.sync();
        has_waited && stage.last_reply() == Some(&PeerReply::STORED)
    });
}

#[test]
fn a_damaged_record_is_refused_and_its_neighbours_are_stored() {
    guards_against(Mutant::LogUnverified, |stage| {
        let mut records = b"abc".map(record_at);
        let mut bytes = records[1].bytes.to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        records[1].bytes = bytes.into();
        stage.receive(&records);
        stage.sync();
        let held = b"abc".map(|key| stage.node.engine().outline(place().shard(), &[key]).is_some());
        held == [true, false, true]
            && stage.last_reply() == Some(&stored_except(1, Exception::Refused(Refusal::Unreadable)))
    });
}

#[test]
fn a_first_attempt_that_comes_late_finds_the_retry_that_a_peer_coordinated() {
    guards_against(Mutant::ForgetStoredNames, |stage| {
        stage.receive(&b"ab".map(record_at));
        stage.ask(put_at(b'b'));
        stage.node.engine().outline(place().shard(), b"b").unwrap().siblings()[0].dot.actor.node == NodeId(2)
    });
}

#[test]
fn a_read_whose_copies_differ_leaves_its_batch_and_returns_the_newer_copy() {
    guards_against(Mutant::ConfirmDiffering, |stage| {
        stage.receive(&b"abc".map(record_at));
        stage.ask_all(b"abc".map(get_at));
        let [(batch, PeerRequest::Confirm(_))] = stage.asked(2)[..] else { panic!("not one batch") };
        stage.answer(2, batch, PeerReply::Confirmed { except: vec![1] });
        if stage.succeeded() != [0, 2] {
            return false;
        }
        let (alone, _) = stage.asked(2).remove(0);
        stage.answer(2, alone, ReadReply::Held(object_of(3, HIGHER)).into());
        matches!(stage.told(), Some(DataResult::Found { context, .. }) if context.stamp == HIGHER)
    });
}

#[test]
fn a_read_returns_the_value_that_was_confirmed_although_it_was_replaced_meanwhile() {
    let mut stage = three_owners(Planted::NONE);
    stage.receive(&[record_at(b'a')]);
    stage.ask(get_at(b'a'));
    let (batch, _) = stage.asked(2).remove(0);
    let mut later = put(6, None, "later");
    later.terms_mut().key = Key::from_static(b"a");
    stage.ask(later);
    stage.answer(2, batch, PeerReply::Confirmed { except: Vec::new() });
    assert!(matches!(stage.told(), Some(DataResult::Found { values, .. }) if values[0].value == "theirs"));
}

#[test]
fn a_batch_of_reads_asks_a_second_owner_if_the_first_is_slow() {
    let mut stage = three_owners(Planted::NONE);
    stage.receive(&b"ab".map(record_at));
    stage.ask_all(b"ab".map(get_at));
    assert!(stage.asked(3).is_empty());
    stage.pass_ms(40);
    let (batch, _) =
        stage.asked(3).into_iter().find(|asked| matches!(asked.1, PeerRequest::Confirm(_))).unwrap();
    stage.answer(3, batch, PeerReply::Confirmed { except: Vec::new() });
    assert_eq!(stage.succeeded(), [0, 1]);
}

#[test]
fn each_write_of_a_batch_has_its_own_deadline() {
    let mut stage = three_owners(Planted::NONE);
    stage.ask_within([(put_at(b'a'), 2000), (put_at(b'b'), 10)]);
    stage.sync();
    stage.pass_ms(10);
    assert!(matches!(
        stage.answers()[..],
        [(1, DataReply { result: DataResult::Refused(Reason::Unconfirmed), .. })]
    ));
    let (batch, _) = stage.batches(2).remove(0);
    stage.answer(2, batch, PeerReply::STORED);
    assert_eq!(stage.succeeded(), [0]);
}

#[test]
fn a_retry_in_the_same_turn_is_applied_once_and_answered_twice() {
    let mut stage = three_owners(Planted::NONE);
    stage.ask_all(b"aba".map(put_at));
    stage.sync();
    let [(batch, ref keys)] = stage.batches(2)[..] else { panic!("not one batch") };
    assert_eq!(keys, b"ab");
    stage.answer(2, batch, PeerReply::STORED);
    assert_eq!(stage.succeeded(), [2, 0, 1]);
}

#[test]
fn a_write_is_remembered_until_its_last_possible_retry_and_then_forgotten() {
    let last_retry_ms = 2 * u64::from(REQUEST_TTL_MS_MAX) + 1000;
    // The node forgets at intervals, so try a write at each point of one.
    for written_at_ms in (0..=REPLY_TABLE_MS).step_by(10_000) {
        let mut stage = Stage::with(&table(1, settled(&[1])));
        let dot_after = |stage: &mut Stage, ms: u64| {
            (0..ms / 1000).for_each(|_| stage.pass_ms(1000));
            let mut request = put_at(b'a');
            request.terms_mut().quorum = 1;
            stage.ask(request);
            stage.sync();
            assert!(matches!(stage.told(), Some(DataResult::Stored { .. })));
            stage.node.engine().outline(place().shard(), b"a").unwrap().siblings()[0].dot
        };
        let first = dot_after(&mut stage, written_at_ms);
        assert_eq!(dot_after(&mut stage, last_retry_ms), first, "written at {written_at_ms} ms");
        assert_ne!(dot_after(&mut stage, 2 * REPLY_TABLE_MS - last_retry_ms + 2000), first);
    }
}

#[test]
fn only_the_writes_whose_sector_has_moved_go_to_its_new_owner() {
    let mut before = table(1, settled(&[1, 2, 3]));
    before.sectors.push(gtstore_protocol::ring::Sector { conf_epoch: Epoch(1), slots: settled(&[3, 1, 2]) });
    let keys =
        [0, 1].map(|sector| (0..=255).find(|&key| before.sector_of(&[key]) == SectorId(sector)).unwrap());
    let mut stage = Stage::with(&before);
    let batch = begin(&mut stage, &keys);
    let mut after = table(2, settled(&[1, 2, 4]));
    after.sectors.push(before.sectors[1].clone());
    stage.adopt(&after);
    stage.answer(3, batch, PeerReply::STORED);
    assert_eq!(stage.succeeded(), [1], "node 3 no longer counts for the first");
    let (alone, sent) = stage.batches(4).remove(0);
    assert_eq!(sent, keys[..1]);
    stage.answer(4, alone, PeerReply::STORED);
    assert_eq!(stage.succeeded(), [0]);
}

#[test]
fn a_write_that_arrives_behind_its_successor_is_still_reported_as_outranked() {
    let mut stage = three_owners(Planted::NONE);
    let mut later = object_of(2, Stamp(7));
    let dot = Dot { seq: 2, ..later.siblings()[0].dot };
    later.put(Replaces::All, &dot.into(), Sibling { dot, stamp: Stamp(8), ..later.siblings()[0].clone() });
    for (object, reply) in
        [(later, PeerReply::STORED), (object_of(3, HIGHER), stored_except(1, Exception::Below(HIGHER)))]
    {
        stage.receive(&[Records::one(place(), None, b"a", &object), record_at(b'a')]);
        stage.sync();
        assert_eq!(stage.last_reply(), Some(&reply));
    }
}

#[test]
fn a_peer_gets_the_reads_and_writes_of_one_key_in_their_order() {
    let mut stage = three_owners(Planted::NONE);
    stage.ask_all([get_at(b'k'), put(5, None, "one"), get_at(b'k'), put(6, None, "two")]);
    let is_read: Vec<bool> =
        stage.asked(2).iter().map(|asked| matches!(asked.1, PeerRequest::Confirm(_))).collect();
    assert_eq!(is_read, [true, false, true, false]);
}

#[test]
fn each_read_of_a_batch_has_its_own_deadline() {
    let mut stage = three_owners(Planted::NONE);
    stage.receive(&b"ab".map(record_at));
    stage.ask_within([(get_at(b'a'), 1), (get_at(b'b'), 2000)]);
    let (batch, _) = stage.asked(2).remove(0);
    stage.pass_ms(1);
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::NoQuorum)));
    stage.answer(2, batch, PeerReply::Confirmed { except: Vec::new() });
    assert_eq!(stage.succeeded(), [1]);
}

#[test]
#[ignore = "slow without optimisation"]
fn a_stalled_owner_does_not_make_a_busy_coordinator_refuse_writes() {
    let mut stage = three_owners(Planted::NONE);
    for turn in 0..=UNOWED_ROWS_MAX as u128 / 256 {
        stage.ask_all((0..256).map(|client| put(turn * 256 + client, None, "")));
        let answers = agree(&mut stage);
        assert_eq!(
            answers.iter().filter(|(_, reply)| matches!(reply.result, DataResult::Stored { .. })).count(),
            256
        );
        stage.out.clear();
    }
}

#[test]
fn a_batch_over_the_cap_is_refused_whole() {
    let mut stage = three_owners(Planted::NONE);
    stage.receive(&vec![record_at(b'a'); BATCH_REQUESTS_MAX + 1]);
    assert_eq!(stage.last_reply(), Some(&Refusal::Unreadable.into()));
    assert_eq!(stage.node.engine().size(), (0, 0));
}

/// Puts and deletes of four keys: first attempts and later ones, with and without a lifetime.
fn writes() -> impl Strategy<Value = Vec<DataRequest>> {
    let value = option::weighted(0.8, collection::vec(any::<u8>(), 0..40));
    collection::vec((0..4_u8, value, option::of(1..3_u64), 0..2_u8), 1..24).prop_map(|all| {
        let requests = all.into_iter().zip(0..).map(|((key, value, ttl_ms, attempt), seq)| {
            let (content, op) = (
                value.as_deref().map_or(Content::Tombstone, |value| Content::Value(value.to_vec().into())),
                OpId { client: ClientId(5), seq },
            );
            let write = Write { content, context: None, op, attempt, stamp: Stamp(900), ttl_ms };
            DataRequest::Put { terms: get_at(key).terms().clone(), write }
        });
        requests.collect()
    })
}

/// Has node 2 agree with everything, and returns the answers in the order of the requests, without traces.
fn agree(stage: &mut Stage) -> Vec<(u64, DataReply)> {
    stage.sync();
    for (id, message) in stage.asked(2) {
        let reply = match message {
            PeerRequest::Confirm(_) => PeerReply::Confirmed { except: Vec::new() },
            PeerRequest::Read { digest: Some(_), .. } => ReadReply::Same.into(),
            PeerRequest::Read { .. } => ReadReply::Absent { vouched: true }.into(),
            _ => PeerReply::STORED,
        };
        stage.answer(2, id, reply);
    }
    let mut answers = stage.answers();
    answers.iter_mut().for_each(|(_, reply)| reply.by.trace.clear());
    answers.sort_by_key(|answer| answer.0);
    answers
}

proptest! {
    /// Tracing forces the unbatched path: a traced write is sent alone, and a traced read runs a full quorum read.
    #[test]
    fn batches_answer_and_store_what_single_requests_do(
        writes in writes(),
        has_siblings: bool,
        (r, w) in (1..3_u8, 1..3_u8),
        expiry in option::of(999..1002_u64),
    ) {
        let mut table = table(1, settled(&[1, 2, 3]));
        let settings = &mut table.keyspaces.get_mut(&KeyspaceId(0)).unwrap().settings;
        (settings.r, settings.w) = (r, w);
        settings.conflict = if has_siblings { Conflict::Siblings } else { Conflict::Lww };
        let [batched, single] = [false, true].map(|trace| {
            let mut stage = Stage::with(&table);
            let run = |stage: &mut Stage, mut requests: Vec<DataRequest>| {
                requests.iter_mut().for_each(|request| request.terms_mut().trace = trace);
                stage.ask_all(requests);
                agree(stage)
            };
            let stored = run(&mut stage, writes.clone());
            // A concurrent write, which may have expired.
            let theirs = Sibling { expiry: expiry.map(WallMs), ..object_of(2, HIGHER).siblings()[0].clone() };
            stage.receive(&[Records::one(place(), None, &[0], &Object::from_parts(theirs.dot.into(), vec![theirs]))]);
            let found = run(&mut stage, (0..5).map(get_at).collect());
            (stored, found, stage.node.engine().walk(place().shard(), None).collect::<Vec<_>>())
        });
        prop_assert_eq!(batched.0.len(), writes.len());
        prop_assert_eq!(batched, single);
    }

    #[test]
    fn a_request_reads_in_place_as_it_decodes_whatever_the_damage(
        mut writes in writes(),
        shape in 0..3,
        (at, byte, cut) in (any::<prop::sample::Index>(), 0..9_u8, 0..2_usize),
    ) {
        let context = object_of(2, HIGHER).client_context();
        let request = [writes.remove(0), get(), put(5, Some(context), "")][shape as usize].clone();
        let whole = encoded(TimeLeft { ttl_ms: 7, sent_us: 8 }, request);
        let mut damaged = whole[..whole.len() - cut].to_vec();
        *at.get_mut(&mut damaged) = byte;
        for body in [whole, damaged.into()] {
            let read = RequestRef::read(&body).ok();
            let read = read.map(|(time_left, request)| ClientRequest::Data { time_left, request: request.owned() });
            prop_assert_eq!(read, ClientRequest::decode(DATA_REQUEST, body).ok());
        }
    }

    #[test]
    fn no_damage_to_a_batch_stores_another_object(at: prop::sample::Index, byte: u8, cut in 0..3_usize) {
        let (mut stage, whole) = (three_owners(Planted::NONE), record_at(b'a'));
        let mut bytes = whole.bytes[..whole.bytes.len() - cut].to_vec();
        *at.get_mut(&mut bytes) = byte;
        let records = Records { bytes: bytes.into(), ..whole };
        // Decoding must be safe even where the checksum would have refused the body.
        records.iter().flatten().for_each(|record| drop(record.body.object()));
        stage.receive(&[records]);
        let held = stage.node.env.replica.engine.read(place().shard(), b"a", |_| true, &Loaded::new());
        prop_assert!(held == Fetched::Absent || held == Fetched::Whole(object_in(&whole)));
    }
}
