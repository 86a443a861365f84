//! The messages between nodes.

use super::*;
use gtstore_protocol::types::{Ballot, Instant, Term};
use gtstore_protocol::wire::peer::Notify;
use gtstore_protocol::wire::peer::{
    Accepted, CacheRoom, CopyPage, Entry, Envelope, Frame, FrameWriter, KeyCopy, KeyFilter, Led, Motion,
    Position, Proposal, Report, Scan, Share, Vote, Voting,
};

fn relics() -> Vec<(Place, Vec<ReapCandidate>)> {
    let relic = ReapCandidate { key: key(), digest: 52, context: object().context().clone(), stays: true };
    vec![(place(), vec![relic.clone(), relic])]
}

fn raise_fence(step: FenceStep) -> PeerRequest {
    let round = RoundId { epoch: Epoch(53), leader: NodeId(54), incarnation: Incarnation(55), number: 56 };
    PeerRequest::RaiseFence(FenceRequest {
        round,
        step,
        fence: Fence(57),
        excluded: vec![NodeId(58)],
        enforced: Fence(56),
        reaped: Stamp(87),
    })
}

const TENURE: Tenure = Tenure { incarnation: Incarnation(49), setbacks: 2 };

fn fence_raised(verdict: FenceVerdict) -> PeerReply {
    let (promised, enforced, reaped, stray) = (Fence(48), Fence(47), Stamp(87), vec![place().shard()]);
    ReapReply::FenceRaised(FenceReply { verdict, tenure: TENURE, promised, enforced, reaped, stray }).into()
}

fn finished_round() -> FinishedRound {
    let (members, excluded) = (vec![(NodeId(54), TENURE)], vec![NodeId(58)]);
    FinishedRound { epoch: Epoch(53), fence: Fence(57), members, excluded, stray: vec![place().shard()] }
}

fn frame() -> Frame {
    let mut frame = FrameWriter::new(place().keyspace, Epoch(91), 0);
    let envelope = Envelope { stamp: Stamp(92), expiry: Some(WallMs(93)), bytes: b"a register" };
    for envelope in [Some(envelope), None] {
        frame.add(Entry { sector: place().sector, ballot: Ballot(98), key: &key(), envelope });
    }
    frame.finish()
}

fn proposals() -> Vec<Proposal> {
    let Place { keyspace, sector, conf_epoch } = place();
    let shards = std::sync::Arc::new(vec![Led { sector, conf_epoch, ballot: Ballot(98) }]);
    let checkpoint =
        Motion::Checkpoint { root: 94, dead: vec![key()], reaped: Stamp(95), admits: true, follows: false };
    [
        Motion::Elect(96),
        Motion::Compare { root: 97, settled: Ballot(90) },
        Motion::Tell(key()),
        Motion::Accept(frame()),
        Motion::Hold(frame()),
        Motion::Adopt(frame()),
        Motion::Learn(frame()),
        Motion::Merge(frame().id()),
        Motion::Release(frame().id()),
        Motion::Confirm,
        checkpoint,
    ]
    .map(|motion| Proposal { keyspace, shards: shards.clone(), motion })
    .into()
}

fn votes() -> Vec<Voting> {
    let accepted = Accepted { ballot: Ballot(99), stored: Some(Ballot(98)) };
    let except = vec![
        Vote::Agreed {
            is_learner: false,
            report: Report::Shard { is_same: true, reaped: Stamp(95), holds_frame: false },
        },
        Vote::Agreed { is_learner: false, report: Report::Key { accepted, reaped: Stamp(95) } },
        Vote::Promised(Term(100)),
        Vote::Refused(Refusal::Full),
    ];
    let vote = Vote::Agreed { is_learner: true, report: Report::Nothing };
    vec![Voting { vote, except: (1..).zip(except).collect() }, Vote::Differs.into()]
}

pub(super) fn requests() -> Vec<(&'static str, PeerRequest)> {
    let store = |write| PeerRequest::Store {
        time_left: time_left(),
        fence: Fence(44),
        owed_to: None,
        records: Records::one(place(), write, &key(), &object()),
    };
    let read = |digest| PeerRequest::Read {
        time_left: time_left(),
        place: place(),
        key: key(),
        digest,
        kept: false,
        fence: Fence(59),
        enforced: Fence(58),
    };
    let hint = PeerRequest::Store {
        time_left: time_left(),
        fence: Fence(44),
        owed_to: Some(NodeId(6)),
        records: Records::one(place(), Some((op(), dot(3, 4))), &key(), &object()),
    };
    let kept = PeerRequest::Read {
        time_left: time_left(),
        place: place(),
        key: key(),
        digest: None,
        kept: true,
        fence: Fence(59),
        enforced: Fence(58),
    };
    let transfer = |role| {
        let entries = vec![(key(), object()), (Bytes::from_static(b"k"), Object::default())];
        PeerRequest::Transfer { role, place: place(), fence: Fence(45), entries }
    };
    let mut question = Writer::default();
    Question { place: place(), digest: 0xdead_beef, key: &key() }.write(&mut question);
    let questions = Questions { keyspace: place().keyspace, bytes: question.into_bytes() };
    let listed = vec![Listed { key: 33, object: 34 }, Listed { key: 35, object: 36 }];
    vec![
        ("get", forward(get(true, true), false)),
        ("put", forward(put_value(), true)),
        ("write", store(Some((op(), dot(3, 4))))),
        ("repair", store(None)),
        ("", PeerRequest::Confirm(questions.clone())),
        ("", PeerRequest::ConfirmChosen { epoch: Epoch(92), questions }),
        ("digest", read(Some(0xdead_beef_dead_beef))),
        ("whole", read(None)),
        ("hint", hint),
        ("kept", kept),
        ("", transfer(TransferRole::Owner)),
        ("move", transfer(TransferRole::NewOwner)),
        ("keep", transfer(TransferRole::Fallback(NodeId(61)))),
        ("", PeerRequest::Doubt { place: place() }),
        ("", PeerRequest::Probe { epoch: Epoch(20) }),
        (
            "",
            PeerRequest::Renew {
                first_sent_us: 7,
                time_left: TimeLeft { ttl_ms: 1950, sent_us: 90_000 },
                begin_ms: 400,
            },
        ),
        ("", PeerRequest::Busy { owners: vec![NodeId(3), NodeId(260)], ms: 10_000 }),
        ("", PeerRequest::AskAfter { node: NodeId(26) }),
        ("", PeerRequest::AskRedisAddr),
        ("", PeerRequest::AskAccess("versions".into())),
        ("", PeerRequest::Absent(ABSENCE)),
        ("", PeerRequest::Down { nodes: vec![NodeId(7), NodeId(300)], hops: 15 }),
        ("", PeerRequest::AskClusterTime(Instant(5_000_001))),
        (
            "",
            PeerRequest::Usage {
                keyspace: KeyspaceId(92),
                share: Share { sectors: 93, bytes: 94, evicted: 95 },
                read: vec![(SectorId(96), 97)],
            },
        ),
        (
            "",
            PeerRequest::CacheRoom {
                keyspace: KeyspaceId(98),
                room: CacheRoom { bytes_max: 99, is_crowded: true },
            },
        ),
        ("", PeerRequest::AskSums(vec![place().keyspace])),
        ("", PeerRequest::Compare { places: vec![(place(), 31), (place(), 32)], enforced: Fence(58) }),
        ("", PeerRequest::List { place: place(), leaves: vec![0, 255], listed }),
        ("", PeerRequest::Fetch { place: place(), keys: vec![key(), Bytes::from_static(b"k")] }),
        ("", PeerRequest::Gossip { rumors: vec![(NodeId(27), saying(28)), (NodeId(29), saying(30))] }),
        ("", PeerRequest::Agree(relics())),
        ("", PeerRequest::Reap { fence: Fence(47), places: relics() }),
        ("", PeerRequest::RoundFinished(finished_round())),
        ("promise", raise_fence(FenceStep::Promise)),
        ("adopt", raise_fence(FenceStep::Adopt)),
        ("enforce", raise_fence(FenceStep::Enforce)),
        ("", PeerRequest::Introduce { lives: vec![lived(77), lived(79)] }),
        ("", PeerRequest::Propose(proposals().into())),
        (
            "lease",
            PeerRequest::Propose(vec![Proposal { motion: Motion::Lease, ..proposals().remove(0) }].into()),
        ),
        (
            "",
            PeerRequest::Frames {
                keyspace: place().keyspace,
                sectors: vec![place().sector],
                known: vec![frame().id()],
            },
        ),
        ("", PeerRequest::Tend { shard: place().shard(), stale: vec![key()] }),
        ("", PeerRequest::Forget { shard: place().shard(), floor: Ballot(125), dead: vec![key()] }),
        (
            "",
            PeerRequest::RecallLeases {
                keyspace: place().keyspace,
                terms: vec![(place().sector, Term(126))],
            },
        ),
        (
            "",
            PeerRequest::ReleaseLeases {
                keyspace: place().keyspace,
                terms: vec![(place().sector, Term(127))],
            },
        ),
        ("", PeerRequest::Steps(steps::requests())),
        ("", PeerRequest::TimedSteps { time_left: time_left(), steps: steps::requests()[..1].to_vec() }),
        ("", PeerRequest::ConfirmArrival(vec![place()])),
        ("", PeerRequest::OfferCopies { roots: vec![(place(), 7)], enforced: Fence(8) }),
        ("", PeerRequest::Scan { epoch: Epoch(94), scan: scan(), with_dead: true }),
        ("", PeerRequest::ScanPrefix { epoch: Epoch(94), scan: scan(), with_dead: true, prefix: key() }),
        (
            "",
            PeerRequest::ScanMatching {
                epoch: Epoch(95),
                scan: scan(),
                with_dead: true,
                filter: KeyFilter { prefix: key(), pattern: key() },
            },
        ),
        ("", PeerRequest::AskTime(Instant(90))),
        ("", PeerRequest::FetchTable),
        ("", PeerRequest::PushTable(Bytes::from_static(b"a table"))),
        ("", PeerRequest::FetchChanges { since: Epoch(69) }),
        ("", PeerRequest::PushChanges(changes())),
    ]
}

fn scan() -> Scan {
    let from = Position { sector: SectorId(95), tag: 96 };
    Scan { keyspace: KeyspaceId(0x2001), from, count: 97, with_expired: true }
}

fn page() -> CopyPage {
    let keys = vec![KeyCopy { key: key(), dot: Some(Ballot(98).dot()), is_live: true }];
    CopyPage {
        keys,
        next: Some(scan().from),
        doubted: vec![SectorId(99)],
        digests: vec![(SectorId(100), 101)],
    }
}

pub(super) fn replies() -> Vec<(&'static str, PeerReply)> {
    vec![
        ("found", PeerReply::Forwarded(found())),
        ("all", PeerReply::STORED),
        ("", PeerReply::Voted(votes())),
        ("leased", PeerReply::Voted(vec![Vote::Leased.into()])),
        ("", PeerReply::Frames { frames: vec![frame()], has_more: true }),
        (
            "",
            PeerReply::Cluster(ClusterReply::ClusterTime {
                asked: Instant(5_000_001),
                bounds: Some((WallMs(1000), WallMs(1004))),
            }),
        ),
        ("", PeerReply::Cluster(ClusterReply::Access("list".into()))),
        ("", PeerReply::Cluster(ClusterReply::Absences(vec![ABSENCE]))),
        ("", PeerReply::Cluster(ClusterReply::RedisAddr(Some("host:7379".to_owned())))),
        (
            "",
            PeerReply::Cluster(ClusterReply::RedisPorts {
                redis: Some("host:7379".to_owned()),
                sentinel: Some("host:26379".to_owned()),
            }),
        ),
        ("", PeerReply::Stepped(steps::replies())),
        ("", PeerReply::Scanned(page())),
        ("", PeerReply::Returned),
        ("", PeerReply::Delayed),
        (
            "",
            PeerReply::Unconfirmed {
                reply: DataReply::refused(Reason::NoQuorum),
                shards: proposals()[0].shards.clone(),
            },
        ),
        ("", PeerReply::Compare(CompareReply::Sums(vec![(place().keyspace, 33)]))),
        ("", PeerReply::Cluster(ClusterReply::Time { asked: Instant(90), wall: WallMs(91) })),
        (
            "exceptions",
            PeerReply::Stored {
                exceptions: vec![
                    (0, Exception::Below(Stamp(21))),
                    (2, Exception::Repeated),
                    (9, Exception::Refused(Refusal::Full)),
                ],
            },
        ),
        ("", PeerReply::Confirmed { except: vec![1, 8] }),
        ("", PeerReply::Read(ReadReply::Same)),
        ("", PeerReply::Read(ReadReply::Held(object()))),
        ("vouched", PeerReply::Read(ReadReply::Absent { vouched: true })),
        ("not-vouched", PeerReply::Read(ReadReply::Absent { vouched: false })),
        ("stale", PeerReply::Refused(Refusal::Stale(Epoch(22)))),
        ("behind", PeerReply::Refused(Refusal::Behind(Epoch(23)))),
        ("", PeerReply::Cluster(ClusterReply::Alive(saying(24)))),
        ("behind", PeerReply::Cluster(ClusterReply::Alive(Heartbeat { is_behind: true, ..saying(24) }))),
        (
            "",
            PeerReply::Compare(CompareReply::Differ {
                compared: 37,
                apart: vec![52, 53],
                places: vec![(place(), vec![38, 39])],
            }),
        ),
        (
            "",
            PeerReply::Compare(CompareReply::Listing {
                reaped: Fence(47),
                done: 43,
                offered: vec![key()],
                wanted: vec![40, 41],
            }),
        ),
        (
            "",
            PeerReply::Compare(CompareReply::Objects {
                taken: 42,
                lacking: 54,
                fence: Fence(46),
                entries: vec![(key(), object())],
            }),
        ),
        ("", PeerReply::Reap(ReapReply::Agreed { tenure: TENURE, differ: vec![0, 7] })),
        ("done", fence_raised(FenceVerdict::Done)),
        ("not yet", fence_raised(FenceVerdict::NotYet)),
        ("refused", fence_raised(FenceVerdict::Refused)),
        ("fenced", PeerReply::Refused(Refusal::Fenced)),
        ("", PeerReply::Cluster(ClusterReply::Heard { node: NodeId(27), ms_ago: Some(28) })),
        ("not at all", PeerReply::Cluster(ClusterReply::Heard { node: NodeId(27), ms_ago: None })),
        (
            "",
            PeerReply::Cluster(ClusterReply::Gossip {
                rumors: vec![(NodeId(29), saying(30)), (NodeId(31), saying(32))],
            }),
        ),
        ("", PeerReply::Cluster(ClusterReply::Table(Bytes::from_static(b"a table")))),
        ("", PeerReply::Cluster(ClusterReply::Changes(changes()))),
        (
            "known",
            PeerReply::Cluster(ClusterReply::Introduced(Introduction {
                lives: vec![lived(79), lived(81)],
                missed: None,
                common: None,
                is_sound: true,
                reaped: Stamp(87),
                epoch: Epoch(126),
                notify: Notify { stamp: 127, classes: 128 },
            })),
        ),
        (
            "missed",
            PeerReply::Cluster(ClusterReply::Introduced(Introduction {
                lives: vec![lived(79)],
                common: Some(Incarnation(85)),
                missed: Some(lived(83)),
                is_sound: false,
                reaped: Stamp(87),
                epoch: Epoch(126),
                notify: Notify { stamp: 127, classes: 128 },
            })),
        ),
        ("overloaded", PeerReply::Refused(Refusal::Overloaded)),
        ("unreadable", PeerReply::Refused(Refusal::Unreadable)),
        ("full", PeerReply::Refused(Refusal::Full)),
    ]
}

const ABSENCE: Absence = Absence {
    node: NodeId(3),
    life: Incarnation(85),
    by: NodeId(260),
    at: Instant(90_000),
    is_bypassed: true,
};

fn forward(request: DataRequest, relays: bool) -> PeerRequest {
    PeerRequest::Forward {
        time_left: time_left(),
        begin_ms: 400,
        keyspace: place().keyspace,
        only_recalls: !relays,
        relays,
        confirms: !relays,
        request,
    }
}
