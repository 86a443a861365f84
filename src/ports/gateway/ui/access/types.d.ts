// The bodies of /v1/access. This file is not served.

interface UserRights { read: string[]; write: string[] }
interface UserRow extends UserRights {
  user: string; password: boolean; roles: string[]; requests_per_s: number | null; bytes_per_s: number | null;
}
interface TokenRow { id: string; user: string; created: string; expires: string | null; note: string }
interface CertificateRow {
  id: string; name: string | null; kind: string | null; state: string; ends: string | null;
  uses_left: number | null; node: number | null;
}
/** A manager's `node` is null. */
interface NamedServer { node: number | null; addr: string }
interface UnreadyClient {
  address: string; protocol: string; anonymous: boolean; plain: boolean; idle_ms: number; connected: boolean;
}
interface GuardedServer extends NamedServer {
  certificate: boolean | null; confirmed: boolean | null; clients: UnreadyClient[] | null;
}
interface AuditEntry extends NamedServer {
  time: string; trail: string; action: string; user: string | null; from: string | null; protocol: string | null;
  detail: string; count: number;
}
interface AuditPage {
  entries: AuditEntry[]; next: string | null; cut: boolean; missing: (NamedServer & { why: string })[];
}

interface About { mode: "open" | "mixed" | "closed" }
interface Subjects {
  security: { mode: string; allow_plain: boolean; audited: string[]; servers: GuardedServer[] };
  users: UserRow[];
  tokens: TokenRow[];
  certificates: { can_sign: boolean; certificates: CertificateRow[] };
  targets: { targets: string[]; labels: { gtstore_node: string } }[];
}
