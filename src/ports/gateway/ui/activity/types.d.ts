// The responses of /v1/activity/.

/** A manager is node 0. */
interface Canvassed { at_ms: number; silent: { node: number; why: string }[] }
interface ActiveKey extends Keyed { keyspace: string | null }
interface RequestOrigin { user: string | null; addr: string | null; protocol: "native" | "http" | "redis" }
interface TimedRequest extends ActiveKey, RequestOrigin {
  at_ms: number; took_us: number; node: number; command: string; error: string | null; batch: number; stall_us: number;
  awaited: "node" | "log_write" | "disk_read" | "timer" | null; awaited_node: number | null; coordinator: number | null;
}
interface SlowRequests extends Canvassed { threshold_us: number | null; requests: TimedRequest[] }
interface ClientGroup extends RequestOrigin {
  connections: number; encrypted: number; nodes: number[]; oldest_ms: number;
  received_bytes: number; sent_bytes: number; queued_bytes: number;
}
interface ValueStart extends Valued { bytes: number }
interface HeldKey extends ActiveKey {
  current?: ValueStart | null; writes: (ValueStart & { op: string; ttl_ms: number | null })[] | null;
}
interface MirrorReport extends RequestOrigin {
  keyspace: string; target: string; copy: string; lag_ms: number | null; keys: number; report_age_ms: number;
}

interface Subjects {
  slow: SlowRequests;
  slowest: SlowRequests;
  topKeys: Canvassed & {
    over_ms: number; hot: (ActiveKey & { reads_per_s: number; writes_per_s: number })[];
    keyspaces: { name: string; requests_per_s: number }[];
    measured: number; complete: boolean; large: (ActiveKey & { bytes: number })[];
  };
  connections: Canvassed & { connections: number; clients: ClientGroup[] };
  backups: Canvassed & {
    last_age_ms: number | null; mirrors: MirrorReport[];
    running: { id: string; age_ms: number; idle_ms: number; shards_done: number; shards: number }[];
  };
}
