//! Serves the live view on the loopback address, to its own page only.
//!
//! Any other page in the user's browser can send requests to this address. The browser marks those with their origin, so they are
//! refused. So is a request for another host, which is how a page would come in through DNS rebinding.

use std::io::Read as _;
use std::net::Ipv4Addr;

use anyhow::anyhow;
use tiny_http::{Header, Method, Request, Response};

/// The longest body of a request, in bytes.
const MAX_BODY: usize = 64 << 10;

pub(super) struct Server {
    server: tiny_http::Server,
    port: u16,
}

/// A request that depends on the run can name the version that its page shows.
pub(super) enum Asked {
    View,
    Trace(Option<u64>),
    /// With its JSON.
    Wish(Option<u64>, Vec<u8>),
}

pub(super) enum Page {
    Html(String),
    Json(String),
}

impl Server {
    /// With the port 0, it takes any free one.
    pub fn bind(port: u16) -> anyhow::Result<Self> {
        let server = tiny_http::Server::http((Ipv4Addr::LOCALHOST, port));
        let server =
            server.map_err(|error| anyhow!("cannot listen on port {port}: {error}; choose another with --port"))?;
        let port = server.server_addr().to_ip().expect("it listens on an IP address").port();
        Ok(Self { server, port })
    }

    pub fn address(&self) -> String {
        format!("{}:{}", Ipv4Addr::LOCALHOST, self.port)
    }

    /// Answers requests one at a time, until the process ends. An error of `answer` is a text for the visitor.
    pub fn serve(&self, mut answer: impl FnMut(Asked) -> Result<Page, String>) {
        for mut request in self.server.incoming_requests() {
            let (status, kind, body) =
                match self.read(&mut request).and_then(|asked| answer(asked).map_err(|why| (400, why))) {
                    Ok(Page::Html(page)) => (200, "text/html; charset=utf-8", page),
                    Ok(Page::Json(json)) => (200, "application/json", json),
                    Err((status, why)) => (status, "text/plain; charset=utf-8", why),
                };
            let headers = [
                ("Content-Type", kind),
                ("Cache-Control", "no-store"),
                ("X-Content-Type-Options", "nosniff"),
                ("Content-Security-Policy", "frame-ancestors 'none'"),
            ];
            let mut response = Response::from_data(body).with_status_code(status).with_chunked_threshold(usize::MAX);
            for (name, value) in headers {
                response.add_header(Header::from_bytes(name, value).expect("the header is ASCII"));
            }
            if let Err(error) = request.respond(response) {
                commands::note!("the browser has not taken an answer: {error}");
            }
        }
    }

    fn read(&self, request: &mut Request) -> Result<Asked, (u16, String)> {
        let header =
            |name| request.headers().iter().find(|header| header.field.equiv(name)).map(|it| it.value.as_str());
        let host = header("Host").filter(|host| *host == self.address() || *host == format!("localhost:{}", self.port));
        let is_own = host.is_some_and(|host| header("Origin").is_none_or(|origin| origin == format!("http://{host}")))
            && header("Sec-Fetch-Site").is_none_or(|site| site == "same-origin" || site == "none");
        if !is_own {
            return Err((403, format!("only the page at http://{}/ may ask this server", self.address())));
        }
        // A form of another page cannot have this type, also in a browser that names no origin.
        let is_json = header("Content-Type") == Some("application/json");
        let (path, query) = request.url().split_once('?').unwrap_or((request.url(), ""));
        let version = query.strip_prefix("version=").and_then(|number| number.parse().ok());
        match (request.method(), path) {
            (Method::Get, "/") => Ok(Asked::View),
            (Method::Get, "/live.json") => Ok(Asked::Trace(version)),
            (Method::Post, "/wish") if !is_json => Err((415, "the body must be application/json".to_owned())),
            (Method::Post, "/wish") => {
                let mut body = Vec::new();
                match request.as_reader().take(MAX_BODY as u64 + 1).read_to_end(&mut body) {
                    Ok(0..=MAX_BODY) => Ok(Asked::Wish(version, body)),
                    Ok(_) => Err((413, "the request is longer than 64 KiB".to_owned())),
                    Err(error) => Err((400, format!("cannot read the request: {error}"))),
                }
            }
            _ => Err((404, "there is no such page".to_owned())),
        }
    }
}
