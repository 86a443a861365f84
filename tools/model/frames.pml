// Held frames over two shards on three owners: holding, merging, withdrawing and settling. Each shard has one key,
// and its own terms. It follows `jobs/propose.rs`, `consensus/settle.rs` and `replica/frames.rs`. `check.sh` runs it.
//
// Each `d_step` is one turn of one node, or one round. The votes on `Hold` and `Merge` arrive one by one. Any other
// round is one step, in which the leader votes and then the owners that it reaches. A node may crash at any time.
//
// `held` has only the frames that an owner is sure to have, and loses each as early as the code may drop it. In turn,
// a new leader may find *any* frame that was ever proposed. That covers a `Hold` that arrives late or twice, a lost
// `Release`, and a dropped frame that comes back after a crash.
//
// The property is that writes take effect in one order, each as a whole and on the values that it has read, and that
// every read shows all writes up to then. `commit` and `observe` check it.

#ifndef BUG
#define BUG none
#endif
#define planted(bug) (BUG == bug)
mtype = {
    none, merge_at_hold, release_unmerged, own_frames, merge_unchosen, adopt_overtaken, adopt_chosen,
    frame_without_reads, checkpoint_over_frame, keep_refused_frame, withdraw_chosen, withdraw_adopted,
    elect_over_own_frame
};
// The last three bugs exist only here. `withdraw_chosen` and `withdraw_adopted` drop a refused frame later than the
// code does. `elect_over_own_frame` begins an election while the node's own frame is in flight.

// The bounds. They count what happens after node 0 has won term 1 in both shards, and all have accepted checkpoints.
#ifndef ELECTIONS
#define ELECTIONS 2
#endif
#ifndef WRITES
#define WRITES 2
#endif
#ifndef ONE_TRANSACTION  // 1 if there is only one, which changes both keys before anything else happens.
#define ONE_TRANSACTION 0
#endif
#ifndef CHECKPOINTS
#define CHECKPOINTS 0
#endif
#ifndef TAKEOVERS
#define TAKEOVERS 1
#endif
#ifndef REPAIRS
#define REPAIRS 1
#endif
#define FRAMES (WRITES * (1 + ELECTIONS / 2))
#if FRAMES > 8 || 2 * WRITES + CHECKPOINTS > 5
#error The ballots or the sets of frames would overflow.
#endif

#define max(a, b) ((a) > (b) -> (a) : (b))
#define has(set, member) ((set) >> (member) & 1)
#define add(set, member) set = set | 1 << (member)
#define remove(set, member) set = set & ~(1 << (member))
#define ballot(term, count) ((term) * 8 + (count))
#define term_of(ballot) ((ballot) / 8)
// The index of key `k`, or of its shard, in the arrays of nodes, writes and frames. `BOTH` is the set of both keys.
#define at(i, k) ((i) * 2 + (k))
#define BOTH 3

// Scratch variables, which are no part of the state.
hidden byte j, w, f, g, p, agreed, carried, is_sent, is_ready, to_adopt, fate, highest, settled, proposed, listed;

// ---- The clients. Each write appends its number to some keys, so a value is a set of writes. ----

byte writes;
byte changes[WRITES];    // The keys that a write changes.
byte uses[WRITES];       // The keys that it reads or changes.
byte basis[WRITES * 2];  // The values that it has read.
byte committed;
byte latest[2];
#define result(write, k) (basis[at(write, k)] | 1 << (write))

// A leader knows that a write is chosen, and may answer from it.
inline commit(write) {
    if
    :: !has(committed, write) ->
        printf("write %d takes effect\n", write);
        add(committed, write);
        assert((!has(uses[write], 0) || basis[at(write, 0)] == latest[0]) &&
               (!has(uses[write], 1) || basis[at(write, 1)] == latest[1]));
        latest[0] = latest[0] | has(changes[write], 0) << write;
        latest[1] = latest[1] | has(changes[write], 1) << write
    :: else
    fi
}

inline observe(k, seen) {
    for (w : 0 .. WRITES - 1) { if :: has(seen, w) -> commit(w) :: else fi };
    assert(seen == latest[k])
}

// ---- The frames that were proposed ----

mtype:Stage = { over, holding, merging };

byte frames;
byte write_of[FRAMES];
byte ballots[FRAMES * 2];            // 0 if the frame lacks the key.
mtype:Stage stage[FRAMES] = over;    // How far its leader is. Adoptions are part of a settlement, and stay `over`.
byte leader_of[FRAMES];
byte votes[FRAMES];                  // The shards in which another owner has agreed.
byte refused;                        // The frames that only their leaders hold, after a refusal for want of room.
#define shards(frame) ((ballots[at(frame, 0)] != 0) | (ballots[at(frame, 1)] != 0) << 1)

// ---- Each node as an owner ----

byte promised[6] = 1;
byte floor_at[6] = ballot(1, 1);
byte stored_at[6];
byte value[6];
byte held[3];
byte repairs;
#define accepted(o, k) max(floor_at[at(o, k)], stored_at[at(o, k)])

inline promise(o, k, new_term) {
    promised[at(o, k)] = max(promised[at(o, k)], new_term)
}

inline store(o, k, new_ballot, new_value) {
    promise(o, k, term_of(new_ballot));
    if :: new_ballot > accepted(o, k) -> stored_at[at(o, k)] = new_ballot; value[at(o, k)] = new_value :: else fi
}

inline vote_in(o, frame, k, under) {
    if
    :: has(shards(frame), k) && promised[at(o, k)] <= term_of(under) -> promise(o, k, term_of(under)); add(agreed, k)
    :: else
    fi
}

// An owner votes on a frame in each shard by itself, which sets `agreed`. A settlement asks under its own terms.
#define vote(o, frame) \
    agreed = 0; vote_in(o, frame, 0, ballots[at(frame, 0)]); vote_in(o, frame, 1, ballots[at(frame, 1)])
#define vote_for(n, o, frame) agreed = 0; vote_in(o, frame, 0, last[at(n, 0)]); vote_in(o, frame, 1, last[at(n, 1)])

#define is_earlier(old, new, k) (!has(shards(new), k) || term_of(ballots[at(old, k)]) < term_of(ballots[at(new, k)]))

// It stores a frame's registers in the shards in which it has agreed.
inline merge(o, frame) {
    for (j : 0 .. 1) {
        if
        :: has(agreed & changes[write_of[frame]], j) -> store(o, j, ballots[at(frame, j)], result(write_of[frame], j))
        :: else
        fi
    };
    skip
}

inline hold(o, frame) {
    if :: agreed != 0 -> add(held[o], frame) :: else fi;
    if :: planted(merge_at_hold) -> merge(o, frame) :: else fi
}

// An adopted frame takes the place of its original, whatever the earlier ballots of that were.
inline adopt(o, frame) {
    hold(o, frame);
    for (j : 0 .. FRAMES - 1) {
        if
        :: agreed != 0 && j < frames && write_of[j] == write_of[frame] && is_earlier(j, frame, 0) &&
           is_earlier(j, frame, 1) -> remove(held[o], j)
        :: else
        fi
    };
    skip
}

inline release(frame) {
    remove(held[0], frame); remove(held[1], frame); remove(held[2], frame)
}

// ---- Each node as a leader ----

mtype:Phase = { following, settling, leading };
mtype:Step = { gathering, telling, learning };

byte elections, checkpoints, takeovers;
mtype:Phase phase[6] = following;
byte last[6];    // The last ballot used.
byte flying[3];  // Its own frames, from `Hold` until they fail or are released.
byte busy[3];    // The keys of those that are not decided yet.

// Its settlement.
mtype:Step step[3] = gathering;
byte unasked[3];  // The owners that have reported frames.
byte found[3];    // The frames that they have sent. After `Tell`, only those that are to be adopted.
byte chosen[3];   // The frames that are to be stored as they are.
byte told[6];

#define term(n, k) term_of(last[at(n, k)])
#define serves(n, k) (phase[at(n, k)] == leading && promised[at(n, k)] == term(n, k))
#define is_current(n, k) (serves(n, k) && term_of(accepted(n, k)) == term(n, k))
#define confirms(o, n, k) (promised[at(o, k)] <= term(n, k))
#define settling_shards(n) ((phase[at(n, 0)] == settling) | (phase[at(n, 1)] == settling) << 1)
#define is_free(n, k) (is_current(n, k) && !has(busy[n], k))

inline resign(n, k) {
    phase[at(n, k)] = following; last[at(n, k)] = 0
}

inline end_frame(n, frame) {
    if :: stage[frame] == holding -> busy[n] = busy[n] & ~shards(frame) :: else fi;
    stage[frame] = over; votes[frame] = 0; leader_of[frame] = 0; remove(flying[n], frame)
}

// A frame that fails ends the terms of all its shards. It ends no later term.
inline fail_frame(n, frame) {
    for (j : 0 .. 1) { if :: term(n, j) == term_of(ballots[at(frame, j)]) -> resign(n, j) :: else fi };
    end_frame(n, frame)
}

inline end_settlement(n, has_succeeded) {
    for (j : 0 .. 1) {
        if
        :: phase[at(n, j)] == settling && has_succeeded -> phase[at(n, j)] = leading
        :: phase[at(n, j)] == settling && !has_succeeded -> resign(n, j)
        :: else
        fi;
        told[at(n, j)] = 0
    };
    step[n] = gathering; unasked[n] = 0; found[n] = 0; chosen[n] = 0
}

inline begin_write(n, changed, used) {
    changes[writes] = changed; uses[writes] = used;
    for (j : 0 .. 1) { basis[at(writes, j)] = (has(used, j) -> value[at(n, j)] : 0) };
    writes++
}

// Makes frame `g` under the next ballots of these shards.
inline new_frame(n, write, in_shards) {
    g = frames; frames++; write_of[g] = write;
    for (j : 0 .. 1) { if :: has(in_shards, j) -> last[at(n, j)]++; ballots[at(g, j)] = last[at(n, j)] :: else fi };
    printf("node %d proposes frame %d with write %d, at %d.%d and %d.%d\n", n, g, write,
           term_of(ballots[at(g, 0)]), ballots[at(g, 0)] % 8, term_of(ballots[at(g, 1)]), ballots[at(g, 1)] % 8)
}

// A transaction reads both keys, and changes the set `changed`.
inline transact(n, changed) {
    begin_write(n, changed, BOTH);
    listed = (planted(frame_without_reads) -> changed : BOTH);
    new_frame(n, writes - 1, listed);
    stage[g] = holding; leader_of[g] = n; add(flying[n], g); busy[n] = busy[n] | shards(g);
    vote(n, g); hold(n, g)
}

// Sets `fate`, as `fate_of` does.
#define OPEN 0
#define CHOSEN 1
#define OVERTAKEN 2
inline find_fate(n, frame) {
    fate = OPEN;
    for (j : 0 .. 1) {
        highest = 0;
        for (g : 0 .. FRAMES - 1) { highest = (has(found[n], g) -> max(highest, ballots[at(g, j)]) : highest) };
        if
        :: has(shards(frame), j) && (told[at(n, j)] >= ballots[at(frame, j)] || highest > ballots[at(frame, j)]) ->
            highest = max(highest, told[at(n, j)]);
            fate = max(fate, (term_of(highest) > term_of(ballots[at(frame, j)]) -> OVERTAKEN : CHOSEN))
        :: else
        fi
    };
    if
    :: planted(merge_unchosen) && fate == OPEN -> fate = CHOSEN
    :: planted(adopt_chosen) && fate == CHOSEN || planted(adopt_overtaken) && fate == OVERTAKEN -> fate = OPEN
    :: else
    fi
}

inline decide_fates(n) {
    to_adopt = 0;
    for (f : 0 .. FRAMES - 1) {
        if
        :: has(found[n], f) ->
            find_fate(n, f);
            if
            :: fate == OPEN -> add(to_adopt, f)
            :: fate == CHOSEN -> printf("node %d finds frame %d chosen\n", n, f); add(chosen[n], f)
            :: else -> printf("node %d finds frame %d overtaken\n", n, f)
            fi
        :: else
        fi
    };
    found[n] = to_adopt; told[at(n, 0)] = 0; told[at(n, 1)] = 0; step[n] = learning;
    if :: (found[n] | chosen[n]) == 0 -> end_settlement(n, true) :: else fi
}

#define is_served(n, frame, k) \
    (has(shards(frame), k) && phase[at(n, k)] == leading && term(n, k) >= term_of(ballots[at(frame, k)]))
#define is_told(n, k) (phase[at(n, k)] != settling || told[at(n, k)] != 0)

#define may_transact(n) (writes < (ONE_TRANSACTION -> 1 : WRITES) && is_free(n, 0) && is_free(n, 1))

proctype leader(byte n) {
    do
    :: d_step { may_transact(n) -> transact(n, BOTH) }
    :: d_step { may_transact(n) && !ONE_TRANSACTION -> transact(n, (1 << 1)) }

    // `Settlement::gather`. It waits for later terms in all shards of the frames that it keeps.
    :: d_step { settling_shards(n) != 0 && step[n] == gathering && unasked[n] == 0 ->
        is_ready = true;
        for (f : 0 .. FRAMES - 1) {
            if
            :: has(found[n], f) && (is_served(n, f, 0) || is_served(n, f, 1)) -> remove(found[n], f)
            :: else ->
                for (j : 0 .. 1) {
                    if
                    :: has(found[n], f) && has(shards(f), j) &&
                       (phase[at(n, j)] != settling || term(n, j) <= term_of(ballots[at(f, j)])) -> is_ready = false
                    :: else
                    fi
                }
            fi
        };
        if
        :: found[n] == 0 -> printf("node %d has nothing to settle\n", n); end_settlement(n, true)
        :: found[n] != 0 && is_ready -> step[n] = telling
        :: else
        fi }
    od
}

// What happens to frame `i`.
#define own leader_of[i]
#define can_vote(o, k) (has(shards(i), k) && promised[at(o, k)] <= term_of(ballots[at(i, k)]))
#define can_hold(o) (stage[i] == holding && votes[i] != shards(i) && (can_vote(o, 0) || can_vote(o, 1)))
#define can_merge(o) (stage[i] == merging && (can_vote(o, 0) || can_vote(o, 1)))
// A stray frame matters only to a settlement that has all its shards.
#define may_find(n) \
    (step[n] == gathering && settling_shards(n) == BOTH && unasked[n] == 0 && i < frames && !has(found[n], i))

inline vote_on_hold(o) {
    p = o; printf("node %d holds frame %d\n", p, i);
    vote(p, i); hold(p, i); votes[i] = votes[i] | agreed
}

inline vote_on_merge(o) {
    p = o; printf("node %d merges frame %d\n", p, i);
    vote(p, i); merge(p, i); votes[i] = votes[i] | agreed;
    if :: votes[i] == shards(i) -> printf("frame %d is released\n", i); release(i); p = own; end_frame(p, i) :: else fi
}

inline find(n) {
    printf("node %d gets a stray copy of frame %d\n", n, i); add(found[n], i)
}

proctype frame_events(byte i) {
    do
    :: d_step { can_hold((own + 1) % 3) -> vote_on_hold((own + 1) % 3) }
    :: d_step { can_hold((own + 2) % 3) -> vote_on_hold((own + 2) % 3) }
    :: d_step { stage[i] == holding && votes[i] == shards(i) ->
        p = own; printf("node %d finds frame %d held by a majority, and answers\n", p, i);
        commit(write_of[i]);
        stage[i] = merging; votes[i] = 0; busy[p] = busy[p] & ~shards(i);
        vote(p, i); merge(p, i);
        if :: planted(release_unmerged) -> release(i) :: else fi;
        if :: agreed != shards(i) -> fail_frame(p, i) :: else fi }
    :: d_step { can_merge((own + 1) % 3) -> vote_on_merge((own + 1) % 3) }
    :: d_step { can_merge((own + 2) % 3) -> vote_on_merge((own + 2) % 3) }

    // `withdraw`. One refusal for want of room is enough. The other owner may hold the frame, with its vote lost.
    :: d_step { stage[i] == holding ->
        p = own; printf("node %d is refused room for frame %d\n", p, i);
        if :: !planted(keep_refused_frame) -> remove(held[p], i) :: else fi;
        if :: has(held[p] & ~held[(p + 1) % 3] & ~held[(p + 2) % 3], i) -> add(refused, i) :: else fi;
        fail_frame(p, i) }
    :: d_step { planted(withdraw_chosen) && stage[i] == merging ->
        p = own; printf("node %d drops frame %d, because its merge has failed\n", p, i);
        remove(held[p], i); fail_frame(p, i) }

    :: d_step { may_find(0) -> find(0) }
    :: d_step { may_find(1) -> find(1) }
    :: d_step { may_find(2) -> find(2) }
    od
}

// Sets `f` to the first of these frames.
inline first_of(set) {
    f = 0;
    do :: has(set, f) -> break :: else -> f++ od;
    skip
}

// A round of a settlement on frame `g`. `action` is `adopt` or `merge`. `carried` gets the shards with a majority.
#define settle_round(action) \
    carried = 0; vote_for(n, n, g); action(n, g); \
    is_sent = (agreed == shards(g)); \
    for (p : 0 .. 2) { \
        if :: is_sent && has(reached, p) -> vote_for(n, p, g); action(p, g); carried = carried | agreed :: else fi \
    }

// The rounds in which the settlement of node `n` stores or adopts frames, and reaches these other owners.
proctype settle(byte n; byte reached) {
    do
    :: d_step { step[n] == learning && chosen[n] != 0 ->
        first_of(chosen[n]); g = f; remove(chosen[n], g);
        printf("node %d stores frame %d, and reaches the set %d\n", n, g, reached);
        settle_round(merge);
        if
        :: carried != shards(g) -> end_settlement(n, false)
        :: carried == shards(g) && (chosen[n] | found[n]) == 0 -> end_settlement(n, true)
        :: else
        fi }
    :: d_step { step[n] == learning && chosen[n] == 0 && found[n] != 0 ->
        first_of(found[n]); remove(found[n], f);
        new_frame(n, write_of[f], shards(f));
        printf("node %d adopts frame %d, and reaches the set %d\n", n, f, reached);
        settle_round(adopt);
        if
        :: carried == shards(g) -> commit(write_of[g]); add(chosen[n], g)
        :: else ->
            if :: planted(withdraw_adopted) -> remove(held[n], g) :: else fi;
            end_settlement(n, false)
        fi }
    od
}

// A node that has crashed, or whose frames or settlement have failed, takes no steps until its next election.
inline start_over() {
    printf("node %d gives up its terms\n", n);
    for (f : 0 .. FRAMES - 1) { if :: has(flying[n], f) -> end_frame(n, f) :: else fi };
    end_settlement(n, false); resign(n, 0); resign(n, 1)
}

inline elect(finds_strays) {
    if
    :: step[n] != gathering || phase[at(n, k)] == settling || flying[n] != 0 && !planted(elect_over_own_frame) ->
        start_over()
    :: else
    fi;
    elections++;
    last[at(n, k)] = ballot(max(promised[at(n, k)], promised[at(o, k)]) + 1, 1);
    printf("node %d wins term %d of shard %d with node %d\n", n, term(n, k), k, o);
    promise(n, k, term(n, k)); promise(o, k, term(n, k));
    phase[at(n, k)] = (finds_strays -> settling : leading);
    for (f : 0 .. FRAMES - 1) {
        if :: has(shards(f), k) && has(held[n], f) -> phase[at(n, k)] = settling; add(unasked[n], n) :: else fi;
        if
        :: has(shards(f), k) && has(held[o], f) && !planted(own_frames) ->
            phase[at(n, k)] = settling; add(unasked[n], o)
        :: else
        fi;
        // No safety rule: the new term would have to finish a frame for which the other owners have no room.
        assert(!has(held[n] & refused, f))
    };
    skip
}

inline fetch(from) {
    printf("node %d fetches the frames of node %d\n", n, from);
    remove(unasked[n], from);
    for (f : 0 .. FRAMES - 1) {
        if :: has(held[from], f) && (shards(f) & settling_shards(n)) != 0 -> add(found[n], f) :: else fi
    };
    skip
}

// An `Accept` of key `k` with the value `proposed`. If it does not reach owner `o`, the term ends.
inline accept(reaches) {
    last[at(n, k)]++;
    printf("node %d proposes the value %d for key %d at %d.%d\n", n, proposed, k, term(n, k), last[at(n, k)] % 8);
    store(n, k, last[at(n, k)], proposed);
    if
    :: reaches -> printf("node %d accepts it\n", o); store(o, k, last[at(n, k)], proposed); observe(k, proposed)
    :: else -> resign(n, k)
    fi
}

inline append(reaches) {
    begin_write(n, 1 << k, 1 << k); proposed = result(writes - 1, k); accept(reaches)
}

// What `Tell` finds.
#define newest (accepted(o, k) > accepted(n, k) -> value[at(o, k)] : value[at(n, k)])

inline take_over(reaches) {
    takeovers++; promise(o, k, term(n, k)); proposed = newest;
    accept(reaches)
}

// `Compare` lets the owners drop the frames that are settled. If their roots are equal, a checkpoint follows.
inline compare(reaches) {
    checkpoints++; last[at(n, k)]++; promise(o, k, term(n, k));
    printf("node %d compares shard %d with node %d\n", n, k, o);
    settled = last[at(n, k)];
    for (f : 0 .. FRAMES - 1) {
        if
        :: has(flying[n], f) && has(shards(f), k) && ballots[at(f, k)] <= settled -> settled = ballots[at(f, k)] - 1
        :: else
        fi
    };
    for (f : 0 .. FRAMES - 1) { if :: has(shards(f), k) && ballots[at(f, k)] <= settled -> release(f) :: else fi };
    if
    :: stored_at[at(o, k)] == stored_at[at(n, k)] && (!has(busy[n], k) || planted(checkpoint_over_frame)) ->
        printf("node %d proposes a checkpoint at %d.%d\n", n, term(n, k), last[at(n, k)] % 8);
        floor_at[at(n, k)] = last[at(n, k)];
        if
        :: reaches ->
            printf("node %d accepts it\n", o);
            floor_at[at(o, k)] = last[at(n, k)]; observe(k, value[at(n, k)])
        :: else -> resign(n, k)
        fi
    :: else
    fi
}

// Nodes 1 and 2 are alike, so the first election is one of each pair of mirror images.
#define is_first_of_pair (elections > 0 || n == 1 || n == 0 && o == 1)
#define may_elect (elections < ELECTIONS && writes >= ONE_TRANSACTION && is_first_of_pair)
// A write of one key, which may build on a frame or overtake it.
#define may_append (k == 0 && writes > 0 && writes < WRITES && is_free(n, k))
#define may_tell (serves(n, k) && !is_current(n, k) && confirms(o, n, k))
#define may_take_over (takeovers < TAKEOVERS && may_tell)
#define may_compare (checkpoints < CHECKPOINTS && serves(n, k) && confirms(o, n, k))

// The rounds of node `n` in the shard of key `k`, in which owner `o` completes the majority.
proctype pair(byte n; byte o; byte k) {
    do
    :: d_step { may_elect -> elect(false) }
    :: d_step { may_elect && frames > 0 -> elect(true) }
    :: d_step { k == 0 && has(unasked[n], n) -> fetch(n) }
    :: d_step { k == 0 && has(unasked[n], o) && !has(unasked[n], n) -> fetch(o) }
    :: d_step { step[n] == telling && !is_told(n, k) && confirms(n, n, k) && confirms(o, n, k) ->
        promise(o, k, term(n, k));
        told[at(n, k)] = max(accepted(n, k), accepted(o, k));
        printf("node %d asks node %d for key %d: %d.%d\n", n, o, k, term_of(told[at(n, k)]), told[at(n, k)] % 8);
        if :: is_told(n, 1 - k) -> decide_fates(n) :: else fi }

    :: d_step { may_append && confirms(o, n, k) -> append(true) }
    :: d_step { may_append -> append(false) }
    :: d_step { may_take_over -> take_over(true) }
    :: d_step { may_take_over -> take_over(false) }
    :: d_step { may_compare -> compare(true) }
    :: d_step { may_compare -> compare(false) }
    // Beyond the bound on takeovers, their results are still checked.
    :: d_step { may_tell && (newest & committed) != latest[k] ->
        printf("node %d takes over the value %d of key %d with node %d\n", n, newest, k, o);
        assert((newest & committed) == latest[k]) }
    // A read passes a frame that is not decided yet.
    :: d_step { is_current(n, k) && confirms(o, n, k) && value[at(n, k)] != latest[k] ->
        printf("node %d reads the value %d of key %d, confirmed by node %d\n", n, value[at(n, k)], k, o);
        assert(value[at(n, k)] == latest[k]) }

    // Anti-entropy, or a `Merge` or an `Accept` that arrives late.
    :: d_step { repairs < REPAIRS && stored_at[at(n, k)] > accepted(o, k) ->
        printf("node %d gets a copy of key %d from node %d\n", o, k, n);
        repairs++; store(o, k, stored_at[at(n, k)], value[at(n, k)]) }
    od
}

init {
    byte n, i;
    atomic {
        for (i : 0 .. 1) { phase[at(0, i)] = leading; last[at(0, i)] = ballot(1, 1) };
        for (i : 0 .. FRAMES - 1) { run frame_events(i) };
        for (n : 0 .. 2) {
            run leader(n);
            for (i : 0 .. 7) { if :: !has(i, n) -> run settle(n, i) :: else fi };
            for (i : 0 .. 1) { run pair(n, (n + 1) % 3, i); run pair(n, (n + 2) % 3, i) }
        }
    }
}
