//! Redis and Valkey, in version 2 of their protocol. A transaction is MULTI and EXEC, after WATCH if it computes its writes.

use std::io;

use super::wire::{Wire, unexpected};
use super::{CONFLICT, Change, Failure, MISMATCH, Step, Store, Target, Values};

const SET: &str = "sim:set";

/// The errors with which a server rejects a command before it runs.
const REJECTIONS: [&str; 9] =
    ["BUSY", "EXECABORT", "LOADING", "MASTERDOWN", "MISCONF", "NOAUTH", "NOREPLICAS", "OOM", "READONLY"];

/// The reply to ROLE has three levels of arrays, and no other has more.
const MAX_DEPTH: usize = 3;

pub(super) struct Redis(Wire);

#[derive(Debug)]
enum Reply {
    Nil,
    /// A status, a number or a string.
    Text(String),
    Error(String),
    Array(Vec<Reply>),
}

impl Reply {
    fn into_texts(self) -> io::Result<Vec<Option<String>>> {
        let Self::Array(replies) = self else { return Err(unexpected(&self)) };
        let text = |reply| match reply {
            Self::Nil => Ok(None),
            Self::Text(text) => Ok(Some(text)),
            // EXEC has run the other commands, whatever this error says.
            Self::Error(message) => Err(io::Error::other(message)),
            Self::Array(_) => Err(unexpected(&reply)),
        };
        replies.into_iter().map(text).collect()
    }
}

impl Redis {
    pub fn open(target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let mut redis = Self(Wire::open(target.address, target.timeout)?);
        let options = &target.client.options;
        if let Some(password) = &options.password {
            redis.call(&command("AUTH", options.user.iter().chain([password])))?;
        }
        let is_primary = match redis.call(&bare("ROLE"))? {
            Reply::Array(parts) => matches!(parts.first(), Some(Reply::Text(role)) if role == "master"),
            other => return Err(unexpected(&other).into()),
        };
        Ok((is_primary || !target.needs_primary).then_some(redis))
    }

    fn call(&mut self, command: &str) -> Result<Reply, Failure> {
        self.0.write(command.as_bytes())?;
        self.read_result()
    }

    fn read_result(&mut self) -> Result<Reply, Failure> {
        match self.read(0)? {
            Reply::Error(message) if message.split(' ').next().is_some_and(|code| REJECTIONS.contains(&code)) => {
                Err(Failure::Unavailable(message))
            }
            Reply::Error(message) if is_unsupported(&message) => Err(Failure::Unsupported(message)),
            Reply::Error(message) => Err(Failure::Unknown(message)),
            reply => Ok(reply),
        }
    }

    fn read(&mut self, depth: usize) -> io::Result<Reply> {
        let line = self.0.read_line()?;
        Ok(match line.split_at_checked(1) {
            Some(("+" | ":", text)) => Reply::Text(text.to_owned()),
            Some(("-", message)) => Reply::Error(message.to_owned()),
            Some(("$" | "*", "-1")) => Reply::Nil,
            Some(("$", length)) if let Ok(length) = length.parse() => {
                let bytes = self.0.read_exactly(length)?;
                self.0.read_line()?;
                Reply::Text(String::from_utf8_lossy(&bytes).into_owned())
            }
            Some(("*", count))
                if depth < MAX_DEPTH
                    && let Ok(count) = count.parse::<usize>() =>
            {
                Reply::Array((0..count).map(|_| self.read(depth + 1)).collect::<io::Result<_>>()?)
            }
            _ => return Err(unexpected(&line)),
        })
    }

    /// Runs a command that only reads, and returns an array.
    fn query(&mut self, command: &str) -> Result<Vec<Option<String>>, Failure> {
        self.call(command).and_then(|reply| Ok(reply.into_texts()?)).map_err(Failure::without_effect)
    }

    /// Returns the result of each command.
    fn atomically(&mut self, commands: &[String]) -> Result<Vec<Option<String>>, Failure> {
        // If MULTI were rejected with the commands already on their way, these would run one by one.
        self.call(&bare("MULTI")).map_err(Failure::without_effect)?;
        self.0.write((commands.concat() + &bare("EXEC")).as_bytes())?;
        let mut cause = None;
        for _ in commands {
            if let Reply::Error(message) = self.read(0)? {
                cause = Some(message);
            }
        }
        match self.read_result() {
            Ok(Reply::Nil) => Err(Failure::Refused(CONFLICT.to_owned())),
            Ok(Reply::Array(results)) if results.len() != commands.len() => Err(unexpected(&results).into()),
            Err(Failure::Unavailable(abort)) => Err(match cause {
                Some(cause) if is_unsupported(&cause) => Failure::Unsupported(cause),
                cause => Failure::Unavailable(cause.unwrap_or(abort)),
            }),
            result => Ok(result?.into_texts()?),
        }
    }
}

impl Store for Redis {
    fn get(&mut self, keys: &[u64]) -> Result<Values, Failure> {
        let values = self.query(&command("MGET", keys.iter().copied().map(name)))?;
        Ok(keys.iter().zip(values).filter_map(|(key, value)| Some((*key, value?))).collect())
    }

    fn put(&mut self, key: u64, value: &str) -> Result<(), Failure> {
        self.call(&command("SET", [&name(key), value])).map(drop)
    }

    fn compare_and_set(&mut self, key: u64, old: &str, new: &str) -> Result<(), Failure> {
        self.update(&[key], &mut |values| match values.get(&key) {
            Some(value) if value == old => Ok([(key, new.to_owned())].into()),
            _ => Err(MISMATCH.to_owned()),
        })
    }

    fn update(&mut self, keys: &[u64], change: Change<'_>) -> Result<(), Failure> {
        self.call(&command("WATCH", keys.iter().copied().map(name))).map_err(Failure::without_effect)?;
        match change(self.get(keys)?) {
            Ok(values) => {
                let writes: Vec<String> =
                    values.into_iter().map(|(key, value)| command("SET", [name(key), value])).collect();
                self.atomically(&writes).map(drop)
            }
            Err(why) => {
                self.call(&bare("UNWATCH")).map_err(Failure::without_effect)?;
                Err(Failure::Refused(why))
            }
        }
    }

    fn transact(&mut self, steps: &[Step]) -> Result<Vec<String>, Failure> {
        let commands = steps.iter().map(|step| match *step {
            Step::Read(key) => command("GET", [name(key)]),
            Step::Append(key, element) => command("APPEND", [name(key), format!(" {element}")]),
        });
        let results = steps.iter().zip(self.atomically(&commands.collect::<Vec<_>>())?);
        Ok(results.filter(|(step, _)| step.is_read()).map(|(_, list)| list.unwrap_or_default()).collect())
    }

    fn add(&mut self, element: u64) -> Result<(), Failure> {
        self.call(&command("SADD", [SET, &element.to_string()])).map(drop)
    }

    fn elements(&mut self) -> Result<Vec<String>, Failure> {
        Ok(self.query(&command("SMEMBERS", [SET]))?.into_iter().map(Option::unwrap_or_default).collect())
    }
}

fn is_unsupported(error: &str) -> bool {
    ["ERR unknown command", "NOPERM"].iter().any(|start| error.starts_with(start))
}

fn name(key: u64) -> String {
    format!("sim:{key}")
}

fn command(verb: &str, arguments: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let string = |text: &str| format!("${}\r\n{text}\r\n", text.len());
    let arguments: Vec<String> = arguments.into_iter().map(|argument| string(argument.as_ref())).collect();
    format!("*{}\r\n{}{}", 1 + arguments.len(), string(verb), arguments.concat())
}

fn bare(verb: &str) -> String {
    command(verb, None::<&str>)
}
