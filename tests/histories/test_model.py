"""Histories that one Redis can give, each beside one that differs in a single place and that it cannot give."""

import ast
import re
import unittest
from itertools import count

from model import SCRIPT, Log, Refusal, difference

# Events in the order of their times. `0> GET a` is sent by connection 0, `0< '1'` is received by it, and
# `0> GET a < '1'` is both. Of `{RIGHT/WRONG}`, the first is in the possible history, and the second in the other.
STORIES = {
    "a read is not stale": "0> SET a 1 < 'OK'; 1> GET a < {'1'/None}",
    "a read is not early": "1> GET a < {None/'1'}; 0> SET a 1 < 'OK'",
    "reads do not go back": "0> SET a 1; 1> GET a < '1'; 2> GET a < {'1'/None}; 0< 'OK'",
    "the first reply need not be the first write": "0> SET a 1; 1> SET a 2; 0< 'OK'; 1< 'OK'; 2> GET a < '1'; "
    "2> GET a < {'1'/'2'}",
    "no increment is lost": "0> INCR a; 1> INCR a; 0< {2/1}; 1< 1",
    "MSET is atomic": "0> MSET a 1 b 1; 1> MGET a b < ['1', {'1'/None}]; 0< 'OK'",
    "FLUSHDB is atomic": "0> MSET a 1 b 1; 1> FLUSHDB; 0< 'OK'; 1< 'OK'; 0> EXISTS a b < {2/1}",
    "KEYS is atomic": "0> MSET a 1 c 1 < 'OK'; 0> RENAME a b; 1> KEYS * < ['c', {'b'/'b', 'a'}]; 0< 'OK'",
    "a pipeline keeps its order": "0> SET a 1; 0> SET b 1; 1> MGET a b < [{'1', None/None, '1'}]; 0< 'OK'; 0< 'OK'",
    "EXEC is atomic": "0> MULTI < 'OK'; 0> INCR a < 'QUEUED'; 0> INCR a < 'QUEUED'; 0> EXEC; 1> GET a < {'2'/'1'}; "
    "0< [1, 2]",
    "a script is atomic": "0> EVAL SCRIPT 0 INCR_a INCR_a; 1> GET a < {None/'1'}; 0< [1, 2]",
    "WATCH sees a write of the same value": "0> SET a 1 < 'OK'; 0> WATCH a < 'OK'; 1> SET a 1 < 'OK'; "
    "0> MULTI < 'OK'; 0> EXEC < {None/[]}",
    "WATCH fails only for a change": "0> WATCH a < 'OK'; 1> DEL a < 0; 0> MULTI < 'OK'; 0> EXEC < {[]/None}",
    "an element is popped once": "0> BLPOP l 1; 1> BLPOP l 1; 2> RPUSH l 1 < 1; 0< ['l', '1']; 1< {None/['l', '1']}",
    "a pop times out only on an empty list": "0> RPUSH {m/l} 1 < 1; 1> BLPOP l 1 < None",
    "PUBLISH counts its receivers": "0> PSUBSCRIBE *:no < ['psubscribe', '*:no', 1]; 1> PUBLISH p 1 < {0/1}",
    "no message is lost": "SUBSCRIBED; 1> PUBLISH p 1 < 1; {0< ['message', 'p', '1']; /}0> PING < 'PONG'",
    "no message comes twice": "SUBSCRIBED; 1> PUBLISH p 1 < 1; 0< ['message', 'p', '1']{/; 0< ['message', 'p', '1']}",
    "a write does not overtake a message": "SUBSCRIBED; 1> PUBLISH p 1; 1> SET a 1; 0> GET a < {None/'1'}; "
    "0< ['message', 'p', '1']; 1< 1; 1< 'OK'",
    "a message does not overtake a write": "SUBSCRIBED; 1> SET a 1; 1> PUBLISH p 1; 0< ['message', 'p', '1']; "
    "2> GET a < {'1'/None}; 1< 'OK'; 1< 1",
    "a refusal changes nothing": "0> SET a 1 < 'TRYAGAIN'; 0> GET a < {None/'1'}",
    "a refusal aborts its MULTI": "0> MULTI < 'OK'; 0> INCR a < 'TRYAGAIN'; 0> EXEC < {'TRYAGAIN'/[1]}",
    "an unknown outcome is no refusal": "0> SET a 1 < {'TRYAGAIN'/'-ERR outcome unknown'}",
}


def history(story: str) -> list[Log]:
    logs, clock = [Log(), Log(), Log()], count()
    for event in story.replace("SUBSCRIBED", "0> SUBSCRIBE p < ['subscribe', 'p', 1]").split("; "):
        log, (command, _, reply) = logs[int(event[0])], event[1:].lstrip(">").partition("< ")
        if command:
            log.sent.append((next(clock), [it.replace("_", " ").replace("SCRIPT", SCRIPT) for it in command.split()]))
        if reply:
            log.received.append((next(clock), Refusal(reply) if reply == "'TRYAGAIN'" else ast.literal_eval(reply)))
    return logs


class Stories(unittest.TestCase):
    def test_each_right_history_is_possible_and_no_wrong_one(self) -> None:
        for promise, story in STORIES.items():
            right, wrong = (history(re.sub(r"\{(.*?)/(.*?)\}", side, story)) for side in (r"\1", r"\2"))
            with self.subTest(promise):
                self.assertIsNone(difference(right))
                self.assertIsNotNone(difference(wrong))


if __name__ == "__main__":
    unittest.main()
