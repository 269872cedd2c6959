//! The page of a state directory. It has no script and loads nothing, and its links are relative, so the directory can be moved.

use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use html_escape::encode_text;

use super::coverage::RareProbe;
use super::directory::{report_name, trace_name};
use super::formats::share;
use super::review::{GroupRow, Review, RevisionRow, Status};
use crate::overlaps;
use crate::report::number;

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">"#;

const STYLE: &str = include_str!("page.css");

impl Review {
    pub(super) fn page(&self) -> String {
        let (verdict, subject, revision) = (self.verdict(), encode_text(&self.subject), encode_text(&self.revision));
        let colour = if self.exit_code == 0 { "good" } else { "bad" };
        let mut page = format!(
            "{HEAD}\n<title>{verdict}: sweeps of {subject}</title>\n<style>\n{STYLE}</style>\n<h1>Sweeps of <code>{subject}</code></h1>\n\
             <p><b class=\"badge {colour}\">{verdict}</b> at revision <code>{revision}</code>. Groups: {}.</p>\n",
            self.group_counts()
        );
        for note in self.problems.iter().chain(&self.untested).chain(&self.warnings) {
            let _ = writeln!(page, "<p class=\"note\">{}</p>", encode_text(note));
        }
        let columns = ["Status", "Group", "Failed seeds", "First revision", "Last revision", "Files"];
        page += &section("Groups of failures", columns, self.groups.iter().map(group_cells), "No universe has failed.");
        let most = self.revisions.iter().map(|row| row.played).max().unwrap_or(0);
        let columns = ["Revision", "Inputs", "Last sweep (UTC)", "Played", "Failed", "Lowest seed", "Highest seed"];
        let rows = self.revisions.iter().map(|row| revision_cells(row, most));
        page += &section("Seeds of each revision", columns, rows, "No seed was played.");
        if !self.probes.is_empty() {
            page += &self.coverage("Probes", false);
        }
        if self.probes.keys().chain(self.rare.iter().map(|probe| &probe.name)).any(|name| is_pair(name)) {
            page += &self.coverage("Pairs of features", true);
        }
        page
    }

    fn coverage(&self, what: &str, of_pairs: bool) -> String {
        let rows = self.rare.iter().filter(|probe| is_pair(&probe.name) == of_pairs).map(rare_cells);
        let none = if self.revisions.len() > 1 { "None." } else { "There is no earlier revision to compare with." };
        let columns = ["Name", "Universes now", "Universes before", "Earlier revision"];
        let mut text = section(&format!("{what} that have become rare"), columns, rows, none);
        let silent: Vec<String> =
            self.silent_probes().into_iter().filter(|name| is_pair(name) == of_pairs).map(probe_name).collect();
        if !silent.is_empty() {
            text += &details(&format!("{} not reached in this revision", silent.len()), &silent.join("\n"));
        }
        text
    }
}

fn is_pair(name: &str) -> bool {
    name.starts_with(overlaps::PREFIX)
}

fn probe_name(name: &str) -> String {
    encode_text(name.trim_start_matches(overlaps::PREFIX)).into_owned()
}

fn code(text: &str) -> String {
    format!("<code>{}</code>", encode_text(text))
}

fn details(summary: &str, lines: &str) -> String {
    format!("<details><summary>{summary}</summary><pre>{lines}</pre></details>\n")
}

/// A heading, and a table whose cells are HTML.
fn section<const N: usize>(
    heading: &str,
    columns: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    if_empty: &str,
) -> String {
    let rows: Vec<String> = rows.map(|cells| format!("<tr><td>{}\n", cells.join("<td>"))).collect();
    if rows.is_empty() {
        return format!("<h2>{heading}</h2>\n<p>{if_empty}</p>\n");
    }
    format!(
        "<h2>{heading}</h2>\n<div class=\"table\"><table>\n<tr><th>{}\n{}</table></div>\n",
        columns.join("<th>"),
        rows.concat()
    )
}

fn group_cells(group: &GroupRow) -> [String; 6] {
    let colour = match group.status {
        Status::NoLongerSeen => "good",
        _ if group.excuse.is_some() => "excused",
        Status::New => "bad",
        Status::Known => "known",
    };
    let mut about = format!("{} <b>{}</b>", code(&group.id), encode_text(&group.name));
    about.extend(group.excuse.as_ref().map(|reason| format!("<div><i>Excused: {}</i></div>", encode_text(reason))));
    let mut lines = group.outcome.finding().map(|finding| finding.evidence.clone()).unwrap_or_default();
    lines.extend(group.signature_lines());
    lines.push(format!("replay: {}", group.replay));
    about +=
        &details(&format!("seed {}: {}", group.seed, encode_text(group.message())), &encode_text(&lines.join("\n")));
    let report = group.report.iter().map(|_| format!("<a href=\"{}\">report</a>", report_name(&group.id)));
    let trace = group.trace.iter().map(|_| format!("<a href=\"{}\">trace</a>", trace_name(&group.id)));
    [
        format!("<b class=\"badge {colour}\">{}</b>", group.status.text()),
        format!("<div class=\"about\">{about}</div>"),
        group.frequency(),
        code(&group.first_revision),
        code(&group.last_revision),
        report.chain(trace).collect::<Vec<_>>().join(" "),
    ]
}

fn revision_cells(row: &RevisionRow, most_played: u64) -> [String; 7] {
    let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(row.unix_ms));
    [
        code(&row.revision),
        code(&row.inputs),
        time.to_string().replace(['T', 'Z'], " "),
        format!("<meter max=\"{most_played}\" value=\"{}\"></meter> {}", row.played, number(row.played)),
        number(row.failed),
        row.lowest_seed.to_string(),
        row.highest_seed.to_string(),
    ]
}

fn rare_cells(RareProbe { name, now, before }: &RareProbe) -> [String; 4] {
    [
        probe_name(name),
        share(now.reached, now.universes),
        share(before.reached, before.universes),
        code(&before.stamp.revision),
    ]
}
