//! What OpenSSL and cert-manager write is read, or refused in plain words at the start.

use super::shown;
use crate::common::process::Server;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::{block_of, installed, wait_until};
use gtstore::client::Credentials;
use gtstore_net::tls::Tls;
use gtstore_protocol::certificate::MEMBER_NAME;
use std::path::PathBuf;
use std::process::{Command, Output};
use tempfile::TempDir;

/// A directory in which the recipe of `docs/security.md` has made `server` and `admin`, and a script has gone on.
pub(super) struct Made(TempDir);

impl Made {
    pub(super) fn by(script: &str) -> Self {
        let made = Self(tempfile::tempdir().unwrap());
        let recipe = block_of("security.md", "sh");
        // KEY [options of x509]: signs the server's certificate again, for that key.
        let again = "again() { openssl req -new -key $1 -subj /CN=server -out request; cp $1 server/key.pem; shift; \
                     openssl x509 -req -in request -CA my-ca.pem -CAkey my-ca.key -CAcreateserial -days 9 \
                     -out server/cert.pem \"$@\"; }";
        made.run(&format!("{recipe}\n{again}\nuser admin admin; server server\n{script}"));
        made
    }

    fn run(&self, script: &str) {
        let ran = Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).output().unwrap();
        assert!(ran.status.success(), "{script}: {ran:?}");
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn unstarted_manager(&self) -> Server {
        Server::manager(&self.path("data"), &["--tls", text(&self.path("server"))])
    }

    fn manager(&self) -> Server {
        let mut manager = self.unstarted_manager();
        manager.start(None);
        manager
    }

    fn whoami(&self, manager: &Server, user: &str) -> Output {
        gtstore(&[], &["-m", &manager.addr(), "--tls", text(&self.path(user)), "whoami"], "")
    }
}

const MANY_CAS: &str = "openssl req -x509 -key my-ca.key -subj '/O=Some Trust Services Limited/OU=Certification \
                        Services of Some Trust/OU=For authorized use only, see the terms/CN=Some Root' > other.pem; \
                        many() { for n in $(seq $1); do cat other.pem; done >> server/ca.pem; }";

#[test(busy)]
fn usual_keys_and_untidy_files_are_read() {
    let Some(_) = installed("openssl") else { return };
    for script in [
        "openssl genrsa -traditional -out k 2048; again k -extfile extensions",
        "openssl ecparam -name secp384r1 -genkey -out k; again k -extfile extensions -sha384",
        "openssl genpkey -algorithm ed25519 -out k; again k -extfile extensions",
        r"for f in server/* admin/*; do { printf '\357\273\277'; sed 's/$/\r/' $f; } > t; mv t $f; done",
        "openssl x509 -text -in server/cert.pem | sed 's/^/  /' > t; cat t server/key.pem > server/cert.pem; \
         cp server/cert.pem server/key.pem",
        "for d in server admin; do mv $d/ca.pem $d/ca.crt; mv $d/cert.pem $d/tls.crt; mv $d/key.pem $d/tls.key; done",
        "sign server server/CN=second \"$(cat extensions)\"",
        &format!("{MANY_CAS}; many 99"),
    ] {
        let made = Made::by(script);
        let answer = made.whoami(&made.manager(), "admin");
        assert!(answer.status.success(), "{script}: {answer:?}");
    }
}

#[test]
fn what_cannot_be_used_is_refused_in_plain_words_by_servers_and_clients() {
    let Some(_) = installed("openssl") else { return };
    let convert =
        |file: &str, command: &str| format!("{command} -in server/{file} -out t; mv t server/{file}");
    for (script, words) in [
        (convert("key.pem", "openssl pkey -aes128 -passout pass:sesame"), "key.pem is encrypted"),
        (convert("key.pem", "openssl ec -aes128 -passout pass:sesame"), "key.pem is encrypted"),
        (convert("key.pem", "openssl pkey -outform der"), "key.pem is binary"),
        (convert("cert.pem", "openssl x509 -outform der"), "cert.pem is binary"),
        (convert("ca.pem", "openssl x509 -addtrust serverAuth"), "TRUSTED CERTIFICATE"),
        (convert("cert.pem", "openssl x509 -x509toreq -signkey server/key.pem"), "certificate request"),
        ("head -n 3 my-ca.pem > server/ca.pem".to_owned(), "cut off"),
        (": > server/ca.pem".to_owned(), "ca.pem is empty"),
        (r"printf '\377\376-\0' > server/ca.pem".to_owned(), "UTF-16"),
        ("cat my-ca.pem server/cert.pem > t; mv t server/cert.pem".to_owned(), "the first certificate"),
        ("cp my-ca.pem server/cert.pem; cp my-ca.key server/key.pem".to_owned(), "cert.pem is"),
        ("openssl ecparam -name secp521r1 -genkey -out k; again k -extfile extensions".to_owned(), "P-256"),
        ("again admin/key.pem -extfile extensions -sha512".to_owned(), "SHA-512"),
        ("for n in $(seq 40); do cat my-ca.pem; done >> server/cert.pem".to_owned(), "fit into a handshake"),
        ("head -c 2000000 /dev/zero > server/cert.pem".to_owned(), "1024 KiB"),
        ("rm server/key.pem; mkfifo server/key.pem".to_owned(), "not a regular file"),
    ] {
        let made = Made::by(&script);
        let dir = made.path("server");
        for why in [Tls::load(&dir, MEMBER_NAME).unwrap_err(), Credentials::from_dir(&dir).unwrap_err().text]
        {
            assert!(why.contains(words) && !why.contains(['{', '[']), "{script}: {why}");
        }
    }
}

#[test]
fn a_certificate_of_version_1_is_refused_with_its_remedy() {
    let Some(_) = installed("openssl") else { return };
    let made = Made::by("again admin/key.pem; openssl x509 -text -in server/cert.pem > shown");
    // From 3.2 on, OpenSSL makes version 3 in any case.
    let is_old = std::fs::read_to_string(made.path("shown")).unwrap().contains("Version: 1");
    let why = Credentials::from_dir(made.path("server")).err().map(|error| error.text);
    assert_eq!(why.is_some_and(|why| why.contains("version 3 is needed")), is_old);
}

#[test]
fn a_server_refuses_a_bundle_of_authorities_which_a_client_may_have() {
    let Some(_) = installed("openssl") else { return };
    let made = Made::by(&format!("{MANY_CAS}; many 150"));
    assert!(Tls::load(&made.path("server"), MEMBER_NAME).unwrap_err().contains("ca.pem has 151 CAs"));
    made.run("mv server/ca.pem admin/; cp my-ca.pem server/ca.pem");
    printed(made.whoami(&made.manager(), "admin"));
}

#[test]
fn a_user_with_two_common_names_is_told_so() {
    let Some(_) = installed("openssl") else { return };
    let made = Made::by("user two Users/CN=admin");
    assert!(complaint(made.whoami(&made.manager(), "two")).contains("exactly one common name"));
}

#[test]
fn the_recipe_passes_strict_verification() {
    let Some(_) = installed("openssl") else { return };
    Made::by("").run("openssl verify -x509_strict -CAfile my-ca.pem server/cert.pem admin/cert.pem");
}

#[test]
fn an_authority_that_has_expired_is_named_at_the_start() {
    let Some(_) = installed("openssl") else { return };
    let made = Made::by("openssl x509 -in my-ca.pem -signkey my-ca.key -days 0 -out server/ca.pem");
    assert!(made.manager().process().logged.after("the CA \"my-ca\" ").starts_with("has expired"));
}

#[test]
fn a_mounted_secret_is_followed_through_the_swap_of_its_link() {
    let Some(_) = installed("openssl") else { return };
    let made = Made::by(
        "mkdir secret; mv server secret/..1; server secret/..2; mv secret server; cd server; ln -s ..1 ..data; \
         ln -s ..data/ca.pem ca.crt; ln -s ..data/cert.pem tls.crt; ln -s ..data/key.pem tls.key",
    );
    let tls = Tls::load(&made.path("server"), MEMBER_NAME).unwrap();
    let first = tls.certificate().fingerprint.to_string();
    made.run("cd server; ln -s ..2 ..next; mv -T ..next ..data; rm -r ..1");
    let second = shown(&made.path("server"), "fingerprint");
    assert_ne!(first, second);
    wait_until("the new certificate", || (tls.certificate().fingerprint.to_string() == second).then_some(()));
}

#[test]
fn endless_files_are_refused_at_their_limits() {
    let dir = tempfile::tempdir().unwrap();
    for (env, args) in [
        (&[][..], &["certs", "show", "/dev/zero"][..]),
        (&[("GTSTORE_INVITATION_FILE", "/dev/zero")], &["certs", "join", text(dir.path())]),
    ] {
        assert!(complaint(gtstore(env, args, "")).contains("over the limit"), "{args:?}");
    }
}
