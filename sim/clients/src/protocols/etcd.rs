//! etcd from 3.4 on, through its JSON gateway.
//!
//! Each member takes writes. An error does not tell whether a proposal has reached the log, so it leaves a write unknown. A
//! transaction that computes its writes is optimistic: it reads, and then writes if no key has a new revision. In the gateway's
//! JSON, bytes are Base64, and a field that is zero, false or empty is left out.

use std::net::SocketAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use super::wire::{Wire, unexpected};
use super::{CONFLICT, Change, Failure, MISMATCH, Step, Store, Target, Values, http};

/// Each element of the set has a key between these two.
const SET_START: &str = "sim/set/";
const SET_END: &str = "sim/set0";

pub(super) struct Etcd {
    wire: Wire,
    address: SocketAddr,
    /// Whether a member may answer reads from its own copy, which etcd calls serializable.
    reads_locally: bool,
}

impl Etcd {
    pub fn open(target: &Target<'_>) -> Result<Self, Failure> {
        let wire = Wire::open(target.address, target.timeout)?;
        Ok(Self { wire, address: target.address, reads_locally: !target.needs_primary })
    }

    fn call(&mut self, method: &str, request: &Value) -> Result<Value, Failure> {
        let (status, body) =
            http::post(&mut self.wire, self.address, &format!("/v3/kv/{method}"), &request.to_string())?;
        match serde_json::from_slice::<Value>(&body) {
            Ok(response) if status == 200 && response["header"].is_object() => Ok(response),
            _ if [404, 501].contains(&status) => {
                Err(Failure::Unsupported(format!("HTTP {status} for /v3/kv/{method}")))
            }
            Ok(ref response) if let Some(message) = response["message"].as_str() => {
                Err(Failure::Unknown(message.to_owned()))
            }
            _ => Err(Failure::Unknown(format!("HTTP {status}: {:.200}", String::from_utf8_lossy(&body).trim()))),
        }
    }

    /// Reads keys at one revision. Returns etcd's record of each, which is null for a missing key.
    fn records(&mut self, keys: &[u64]) -> Result<Vec<Value>, Failure> {
        let ranges = keys.iter().map(|key| json!({ "key": name(*key), "serializable": self.reads_locally }));
        let ranges: Vec<Value> = ranges.collect();
        if let [range] = &ranges[..] {
            return Ok(vec![self.call("range", range)?["kvs"][0].clone()]);
        }
        let steps: Value = ranges.iter().map(|range| json!({ "request_range": range })).collect();
        let response = self.call("txn", &json!({ "success": steps }))?;
        let record = |at: usize| match response["responses"][at].get("response_range") {
            Some(range) => Ok(range["kvs"][0].clone()),
            None => Err(unexpected(&response).into()),
        };
        (0..keys.len()).map(record).collect()
    }

    fn put_if(&mut self, conditions: &[Value], values: &Values, refusal: &str) -> Result<(), Failure> {
        let steps: Value = values.iter().map(|(key, value)| json!({ "request_put": entry(*key, value) })).collect();
        let response = self.call("txn", &json!({ "compare": conditions, "success": steps }))?;
        if response["succeeded"] == true { Ok(()) } else { Err(Failure::Refused(refusal.to_owned())) }
    }
}

impl Store for Etcd {
    fn get(&mut self, keys: &[u64]) -> Result<Values, Failure> {
        values(keys, &self.records(keys).map_err(Failure::without_effect)?)
    }

    fn put(&mut self, key: u64, value: &str) -> Result<(), Failure> {
        self.call("put", &entry(key, value)).map(drop)
    }

    fn compare_and_set(&mut self, key: u64, old: &str, new: &str) -> Result<(), Failure> {
        let condition = json!({ "key": name(key), "target": "VALUE", "result": "EQUAL", "value": encode(old) });
        self.put_if(&[condition], &[(key, new.to_owned())].into(), MISMATCH)
    }

    fn update(&mut self, keys: &[u64], change: Change<'_>) -> Result<(), Failure> {
        let records = self.records(keys).map_err(Failure::without_effect)?;
        let written = change(values(keys, &records)?).map_err(Failure::Refused)?;
        if written.is_empty() {
            return Ok(());
        }
        let is_unchanged = |(key, record): (&u64, &Value)| {
            let revision = record.get("mod_revision").cloned().unwrap_or(json!("0"));
            json!({ "key": name(*key), "target": "MOD", "result": "EQUAL", "mod_revision": revision })
        };
        self.put_if(&keys.iter().zip(&records).map(is_unchanged).collect::<Vec<_>>(), &written, CONFLICT)
    }

    fn transact(&mut self, steps: &[Step]) -> Result<Vec<String>, Failure> {
        let keys: Vec<u64> = steps.iter().map(|step| step.key()).collect();
        let mut read = Vec::new();
        self.update(&keys, &mut |mut lists| {
            let mut written = Values::new();
            for step in steps {
                let list = lists.entry(step.key()).or_default();
                match step {
                    Step::Read(_) => read.push(list.clone()),
                    Step::Append(key, element) => {
                        *list = format!("{list} {element}");
                        written.insert(*key, list.clone());
                    }
                }
            }
            Ok(written)
        })?;
        Ok(read)
    }

    fn add(&mut self, element: u64) -> Result<(), Failure> {
        let (key, value) = (format!("{SET_START}{element}"), element.to_string());
        self.call("put", &json!({ "key": encode(&key), "value": encode(&value) })).map(drop)
    }

    fn elements(&mut self) -> Result<Vec<String>, Failure> {
        let range =
            json!({ "key": encode(SET_START), "range_end": encode(SET_END), "serializable": self.reads_locally });
        let response = self.call("range", &range).map_err(Failure::without_effect)?;
        response["kvs"].as_array().into_iter().flatten().map(value).collect()
    }
}

fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

fn name(key: u64) -> String {
    encode(&format!("sim/{key}"))
}

fn entry(key: u64, value: &str) -> Value {
    json!({ "key": name(key), "value": encode(value) })
}

fn value(record: &Value) -> Result<String, Failure> {
    let bytes = BASE64_STANDARD.decode(record["value"].as_str().unwrap_or_default());
    let bytes = bytes.map_err(|_| Failure::from(unexpected(record)).without_effect())?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn values(keys: &[u64], records: &[Value]) -> Result<Values, Failure> {
    let present = keys.iter().zip(records).filter(|(_, record)| !record.is_null());
    present.map(|(key, record)| Ok((*key, value(record)?))).collect()
}
