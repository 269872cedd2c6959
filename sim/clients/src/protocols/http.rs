//! As much of HTTP/1.1 as etcd's gateway needs. General clients pool their connections and may repeat a request on their own, which
//! would make a history wrong.

use std::io;
use std::net::SocketAddr;

use super::wire::{Wire, unexpected};

/// Returns the status and the body of the response.
pub(super) fn post(wire: &mut Wire, host: SocketAddr, path: &str, json: &str) -> io::Result<(u16, Vec<u8>)> {
    let headers = format!("Host: {host}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n", json.len());
    wire.write(format!("POST {path} HTTP/1.1\r\n{headers}\r\n{json}").as_bytes())?;
    let line = wire.read_line()?;
    let status = line.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or_else(|| unexpected(&line))?;
    let body = match read_headers(wire)? {
        Some(length) => wire.read_exactly(length)?.to_vec(),
        None => read_chunks(wire)?,
    };
    Ok((status, body))
}

/// Returns the length of the body, if a header has it.
fn read_headers(wire: &mut Wire) -> io::Result<Option<usize>> {
    let mut length = None;
    loop {
        let line = wire.read_line()?.to_ascii_lowercase();
        if line.is_empty() {
            return Ok(length);
        }
        if let Some(value) = line.strip_prefix("content-length:") {
            length = Some(value.trim().parse().map_err(|_| unexpected(&line))?);
        }
    }
}

fn read_chunks(wire: &mut Wire) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line = wire.read_line()?;
        let length = usize::from_str_radix(&line, 16).map_err(|_| unexpected(&line))?;
        if length == 0 {
            // Trailers have the form of headers.
            return read_headers(wire).map(|_| body);
        }
        body.extend_from_slice(&wire.read_exactly(length)?);
        wire.read_line()?;
    }
}
