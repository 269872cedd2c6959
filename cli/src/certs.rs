//! `orrery certs`: makes the certificates for TLS.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use server::certificates::{self, Made};

#[derive(clap::Args)]
pub struct Arguments {
    /// Where the files go. An authority that is there signs the new certificate, which replaces the old one
    directory: PathBuf,
    /// A name or IP address under which clients reach the node, beside loopback; repeat it for more
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
}

pub fn run(Arguments { directory, hosts }: &Arguments) -> anyhow::Result<ExitCode> {
    let Made { has_new_authority, hosts, .. } = certificates::make(directory, hosts)?;
    let (mut out, directory) = (io::stdout(), directory.display());
    let verb = if has_new_authority { "made" } else { "kept" };
    writeln!(out, "{verb} the authority: {directory}/ca.crt, and ca.key, which no node needs")?;
    writeln!(out, "made {directory}/node.crt and node.key for {}", hosts.join(", "))?;
    writeln!(out, "server: orrery serve --certificates {directory} ...")?;
    writeln!(out, "client: psql 'sslmode=verify-full sslrootcert={directory}/ca.crt host={} ...'", hosts[0])?;
    Ok(ExitCode::SUCCESS)
}
