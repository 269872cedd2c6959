//! Logins on guarded connections: passwords, unknown users, NOLOGIN, TLS and channel binding, and the limits of a session.
//!
//! An administrator changes roles between the attempts, and sometimes within one. The client's side of SCRAM is written here.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use engine_postgres::message::{Sasl, Status};
use engine_postgres::{Encryption, Guard, Locality, Patience};
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

use crate::client::{CERTIFICATE_HASH, Client, query};
use crate::said::{Said, Wrong};
use crate::scene::{Scene, startup};

const SUPERUSER: &str = "orrery";
const READY: Said = Said::Ready(Status::Idle);

/// Each as it is typed, and after SASLprep.
const PASSWORDS: [(&str, &str); 3] =
    [("pencil", "pencil"), ("pencil\u{1d2c}", "pencil\u{1d2c}"), ("I\u{ad}X \u{2168}", "IX IX")];

const IDLE_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_MESSAGE_SIZE: usize = 2_000;

#[derive(Clone, Copy)]
struct Role {
    /// After SASLprep.
    password: Option<&'static str>,
    may_log_in: bool,
}

struct Model {
    admin: Client,
    names: [String; 3],
    roles: BTreeMap<String, Role>,
    /// The salt that each user was told last, as long as it must stay the same.
    salts: BTreeMap<String, Vec<u8>>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    let mut model = Model {
        admin: scene.connect(&[])?,
        names: [SUPERUSER.into(), format!("ann{}", scene.id), format!("bob{}", scene.id)],
        roles: BTreeMap::from([(SUPERUSER.into(), Role { password: None, may_log_in: true })]),
        salts: BTreeMap::new(),
    };
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        let user = model.names[scene.below(3)].clone();
        if scene.one_in(2) { model.change(scene, &user)? } else { model.attempt(scene, &user)? }
    }
    // The next dialogue begins without passwords.
    for name in model.roles.keys() {
        model.admin.set_up(&format!("ALTER ROLE {name} PASSWORD NULL"))?;
    }
    model.admin.hang_up()
}

impl Model {
    fn change(&mut self, scene: &mut Scene, user: &str) -> Result<(), Wrong> {
        self.salts.remove(user);
        let Some(role) = self.roles.get_mut(user) else {
            self.roles.insert(user.into(), Role { password: None, may_log_in: true });
            return self.admin.set_up(&format!("CREATE USER {user}"));
        };
        let (typed, prepared) = scene.choose(&PASSWORDS);
        let change = match scene.below(10) {
            0 if user != SUPERUSER => return self.drop_role(user),
            1 | 2 if user != SUPERUSER => {
                role.may_log_in = !role.may_log_in;
                if role.may_log_in { "LOGIN" } else { "NOLOGIN" }.into()
            }
            3 => {
                role.password = None;
                "PASSWORD NULL".into()
            }
            // Most are verifiers with few iterations, which take less time.
            form => {
                role.password = Some(prepared);
                format!("PASSWORD '{}'", if form == 4 { typed.into() } else { verifier(prepared) })
            }
        };
        self.admin.set_up(&format!("ALTER ROLE {user} {change}"))
    }

    fn drop_role(&mut self, user: &str) -> Result<(), Wrong> {
        self.roles.remove(user);
        self.salts.remove(user);
        self.admin.set_up(&format!("DROP ROLE {user}"))
    }

    fn attempt(&mut self, scene: &mut Scene, user: &str) -> Result<(), Wrong> {
        let locality = scene.choose(&[Locality::ThisMachine, Locality::Network]);
        let mut guard = Guard::new(locality, [scene.below(256) as u8; 18]);
        guard.encryption = scene.choose(&[Encryption::Refused, Encryption::Offered, Encryption::Required]);
        guard.reached_limit = scene.one_in(12).then_some(1);
        guard.max_message_size = MAX_MESSAGE_SIZE;
        guard.idle_in_transaction_timeout = Some(IDLE_TIMEOUT);
        let mut client = scene.dial().guarded(guard.clone());
        let is_encrypted = guard.encryption != Encryption::Refused && !scene.one_in(4);
        if is_encrypted {
            client.encrypt()?;
        }

        // An option must not take effect before the login, not even by failing.
        let has_bad_option = scene.one_in(8);
        let greeting = startup(0, &[("user", user), ("options", if has_bad_option { "-c nonsense=1" } else { "" })]);
        let has_passwords = self.roles.values().any(|role| role.password.is_some());
        let role = self.roles.get(user).copied();
        let outcome = match role {
            Some(Role { may_log_in: false, .. }) => fatal("28000"),
            _ if has_bad_option => fatal("42704"),
            _ => vec![READY],
        };
        if guard.encryption == Encryption::Required && !is_encrypted {
            return client.greet(&greeting, &fatal("28000"));
        } else if guard.reached_limit.is_some() {
            return client.greet(&greeting, &fatal("53300"));
        } else if has_passwords {
            let offered = is_encrypted.then_some("SCRAM-SHA-256-PLUS").into_iter().chain(["SCRAM-SHA-256"]);
            client.greet(&greeting, &[Said::Mechanisms(offered.map(Into::into).collect())])?;
            if !self.prove(scene, &mut client, user, is_encrypted, &outcome)? {
                return Ok(());
            }
        } else if locality == Locality::Network {
            return client.greet(&greeting, &fatal("28000"));
        } else {
            client.greet(&greeting, &outcome)?;
        }
        if outcome == [READY] { converse(scene, client, if role.is_some() { user } else { SUPERUSER }) } else { Ok(()) }
    }

    /// Goes through SCRAM, and not always rightly. Returns whether the server has accepted that, and has answered with `outcome`.
    fn prove(
        &mut self,
        scene: &mut Scene,
        client: &mut Client,
        user: &str,
        is_encrypted: bool,
        outcome: &[Said],
    ) -> Result<bool, Wrong> {
        let flag = scene.choose(&["n", "n", "y", if is_encrypted { "p=tls-server-end-point" } else { "n" }]);
        let binds = flag.starts_with('p');
        let mechanism = if binds { "SCRAM-SHA-256-PLUS" } else { "SCRAM-SHA-256" }.into();
        let answer = client.sasl(&Sasl::First { mechanism, data: format!("{flag},,n=,r=abc").into() });
        if flag == "y" && is_encrypted {
            // The client says that it has seen no offer of channel binding.
            return client.compare(&answer, &fatal("08P01")).map(|()| false);
        }
        let challenge = Challenge::of(&answer);
        client.check(challenge.is_some(), || "a challenge".into())?;
        let Challenge { text, nonce, salt, iterations } = challenge.expect("it was checked");
        // A salt that changed would tell that the user is unknown.
        let known = self.salts.insert(user.into(), salt.clone());
        client.check(known.is_none_or(|known| known == salt), || "the same salt as before".into())?;
        if scene.one_in(12) {
            let answer = client.time_out(Patience::Login)?;
            return client.compare(&answer, &fatal("57014")).map(|()| false);
        }

        let stored = self.roles.get(user).and_then(|role| role.password);
        let password = stored.filter(|_| scene.one_in(2)).unwrap_or_else(|| scene.choose(&PASSWORDS).1);
        let (is_intercepted, is_replayed) = (binds && scene.one_in(4), scene.one_in(12));
        let binding: &[u8] = if is_intercepted { b"another certificate" } else { CERTIFICATE_HASH };
        let channel = BASE64_STANDARD.encode([flag.as_bytes(), b",,", if binds { binding } else { b"" }].concat());
        let signed = format!("c={channel},r={}", if is_replayed { "abcOLD" } else { &nonce });
        let messages = format!("n=,r=abc,{text},{signed}");
        // No proof is right without a password, so a cheap one will do.
        let [client_key, stored_key, server_key] = keys(password, &salt, stored.map_or(1, |_| iterations));
        let proof = xor(client_key, hmac(&stored_key, messages.as_bytes()));
        let is_dropped = stored.is_some() && user != SUPERUSER && outcome == [READY] && scene.one_in(4);
        if is_dropped {
            self.drop_role(user)?;
        }

        let answer = client.sasl(&Sasl::Next(format!("{signed},p={}", BASE64_STANDARD.encode(proof)).into()));
        if is_intercepted || is_replayed {
            return client.compare(&answer, &fatal("08P01")).map(|()| false);
        } else if stored != Some(password) {
            return client.compare(&answer, &fatal("28P01")).map(|()| false);
        }
        let signature = format!("v={}", BASE64_STANDARD.encode(hmac(&server_key, messages.as_bytes())));
        let outcome = if is_dropped { &fatal("28000") } else { outcome };
        client.compare(&answer, &[&[Said::Signature(signature.into())], outcome].concat()).map(|()| !is_dropped)
    }
}

/// Checks who the client is and what it may see, and ends its session in some way.
fn converse(scene: &mut Scene, mut client: Client, user: &str) -> Result<(), Wrong> {
    let one = |value: &str| vec![Said::row([value]), Said::tag("SELECT 1")];
    client.run(scene.style(), "SELECT session_user", &one(user), Status::Idle)?;
    let seen = if user == SUPERUSER { one("t") } else { vec![Said::error("42501")] };
    client.run(scene.style(), "SELECT count(*) > 0 FROM pg_authid", &seen, Status::Idle)?;
    client.run(scene.style(), r#"SELECT "account of"('orrery')"#, &[Said::error("42501")], Status::Idle)?;
    client.check(client.patience() == Patience::Unlimited, || "no time limit outside of a transaction".into())?;
    match scene.below(3) {
        0 => client.expect(&[query(&" ".repeat(MAX_MESSAGE_SIZE))], &fatal("54000")),
        1 => {
            client.set_up("BEGIN")?;
            let answer = client.time_out(Patience::InTransaction(IDLE_TIMEOUT))?;
            client.compare(&answer, &fatal("25P03"))
        }
        _ => client.hang_up(),
    }
}

struct Challenge {
    text: String,
    nonce: String,
    salt: Vec<u8>,
    iterations: u32,
}

impl Challenge {
    fn of(answer: &[Said]) -> Option<Self> {
        let [Said::Challenge(bytes)] = answer else { return None };
        let text = str::from_utf8(bytes).ok()?;
        let (nonce, rest) = text.strip_prefix("r=")?.split_once(",s=")?;
        let (salt, iterations) = rest.split_once(",i=")?;
        let (salt, iterations) = (BASE64_STANDARD.decode(salt).ok()?, iterations.parse().ok()?);
        (nonce.strip_prefix("abc")?.len() >= 24).then(|| Self {
            text: text.into(),
            nonce: nonce.into(),
            salt,
            iterations,
        })
    }
}

fn fatal(state: &str) -> Vec<Said> {
    vec![Said::Fatal(state.into()), Said::End]
}

fn verifier(password: &str) -> String {
    let [_, stored_key, server_key] = keys(password, b"salt", 2).map(|key| BASE64_STANDARD.encode(key));
    format!("SCRAM-SHA-256$2:{}${stored_key}:{server_key}", BASE64_STANDARD.encode(b"salt"))
}

/// The client key, the stored key and the server key.
fn keys(password: &str, salt: &[u8], iterations: u32) -> [[u8; 32]; 3] {
    let salted = pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password.as_bytes(), salt, iterations);
    let client_key = hmac(&salted, b"Client Key");
    [client_key, Sha256::digest(client_key).into(), hmac(&salted, b"Server Key")]
}

fn hmac(key: &[u8], data: &[u8]) -> [u8; 32] {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(data).finalize().into_bytes().into()
}

fn xor(a: [u8; 32], b: [u8; 32]) -> [u8; 32] {
    std::array::from_fn(|at| a[at] ^ b[at])
}
