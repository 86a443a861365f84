//! Whatever the pages and the sources point to exists: pages, headings and files.

use super::{Page, files_in, pages, report};
use std::fs;
use std::path::Path;

/// The targets of a page's links and pictures, except those on the web.
fn links_of(page: &Page) -> Vec<String> {
    let prose = page.prose();
    let targets = prose.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://")).map(str::to_owned).collect()
}

/// Whether GitHub gives one of the page's headings this anchor.
fn has_anchor(page: &Page, anchor: &str) -> bool {
    let anchor_of = |heading: &str| -> String {
        let is_kept = |letter: &char| letter.is_alphanumeric() || "-_ ".contains(*letter);
        heading.chars().filter(is_kept).collect::<String>().trim().to_lowercase().replace(' ', "-")
    };
    page.prose().lines().any(|line| line.starts_with('#') && anchor_of(line) == anchor)
}

/// The words of a text that may be paths.
fn paths_in(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"/._-*".contains(letter));
    words.map(|word| word.trim_end_matches('.')).filter(|word| !word.contains('*'))
}

#[test(story)]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    for page in pages() {
        for link in links_of(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let path = if file.is_empty() { page.path.clone() } else { page.path.with_file_name(file) };
            if !path.exists() || !anchor.is_empty() && !has_anchor(&Page::read(path), anchor) {
                broken.push(format!("{}: {link}", page.path.display()));
            }
        }
    }
    report("a link leads somewhere", &broken);
}

#[test(story)]
fn the_index_lists_every_page() {
    let links = links_of(&Page::read("docs/README.md"));
    let paths =
        pages().into_iter().filter_map(|page| Some(page.path.to_str()?.strip_prefix("docs/")?.to_owned()));
    let missing: Vec<_> = paths.filter(|path| path != "README.md" && !links.contains(path)).collect();
    report("docs/README.md links to each page of the manual", &missing);
}

#[test(story)]
fn every_file_that_a_page_names_exists() {
    let mut broken = Vec::new();
    for page in pages() {
        let is_ours =
            |path: &&str| ["src/", "tests/", "tools/", "bench/"].iter().any(|dir| path.starts_with(dir));
        for path in paths_in(&page.text).filter(is_ours).filter(|path| !Path::new(path).exists()) {
            broken.push(format!("{}: {path}", page.path.display()));
        }
    }
    report("a page names only files that exist", &broken);
}

#[test]
fn every_page_that_the_sources_name_exists() {
    let mut broken = Vec::new();
    for file in files_in(&["src", "tests", "tools", "bench", "compose.yaml", "Dockerfile"]) {
        let Ok(text) = fs::read_to_string(&file) else { continue };
        for path in paths_in(&text).filter(|path| path.starts_with("docs/") && path.ends_with(".md")) {
            // A comment may go on to name a section: `PAGE`, "HEADING".
            let cited = format!("{path}`, \"");
            let mut headings = text.split(&cited).skip(1).filter_map(|rest| Some(rest.split_once('"')?.0));
            let page = fs::read_to_string(path).unwrap_or_default();
            if page.is_empty() || headings.any(|heading| !page.contains(&format!("# {heading}\n"))) {
                broken.push(format!("{}: {path}", file.display()));
            }
        }
    }
    report("comments and messages name only pages and sections that exist", &broken);
}
