//! The difference between two versions of a page, as the log stores it.
//!
//! ```text
//! patch    runs: offset u16 | length u16 | bytes
//! ```
//!
//! Pages are compared by words of 8 bytes. A patch sets bytes to what they were in a version, so it can be applied
//! again. The header of a page is left out.

use super::page::{HEADER, u16_at};

const WORD: usize = 8;
/// The bytes of a run besides its content.
const RUN: usize = 4;

/// Appends the patch that turns `from` into `to`, which have the same size.
pub(super) fn diff(from: &[u8], to: &[u8], out: &mut Vec<u8>) {
    let (old, new) = (from.as_chunks::<WORD>().0, to.as_chunks::<WORD>().0);
    let mut at = HEADER / WORD;
    loop {
        let start = at + leading(&old[at..], &new[at..], |old, new| old == new);
        if start == old.len() {
            return;
        }
        at = start + leading(&old[start..], &new[start..], |old, new| old != new);
        out.extend_from_slice(&((start * WORD) as u16).to_be_bytes());
        out.extend_from_slice(&(((at - start) * WORD) as u16).to_be_bytes());
        out.extend_from_slice(new[start..at].as_flattened());
    }
}

/// The number of words at the start that meet a condition. Tests eight at once, without a branch.
#[inline]
fn leading(old: &[[u8; WORD]], new: &[[u8; WORD]], holds: impl Fn(u64, u64) -> bool) -> usize {
    let holds = |(old, new): (&[u8; WORD], &[u8; WORD])| holds(u64::from_ne_bytes(*old), u64::from_ne_bytes(*new));
    let lines = old.as_chunks::<8>().0.iter().zip(new.as_chunks::<8>().0);
    let mut whole = 0;
    // With adapters in the place of these loops, a build without link-time optimisation makes calls for each line.
    for (old, new) in lines {
        let mut all = true;
        for at in 0..8 {
            all &= holds((&old[at], &new[at]));
        }
        if !all {
            break;
        }
        whole += 8;
    }
    whole + old[whole..].iter().zip(&new[whole..]).take_while(|pair| holds(*pair)).count()
}

/// Applies a patch. `None` if it is invalid.
pub(super) fn apply(mut patch: &[u8], page: &mut [u8]) -> Option<()> {
    while !patch.is_empty() {
        let run = patch.split_off(..RUN)?;
        let (start, length) = (usize::from(u16_at(run, 0)), usize::from(u16_at(run, 2)));
        page.get_mut(start..start + length)?.copy_from_slice(patch.split_off(..length)?);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    #[test]
    fn a_patch_turns_one_page_into_the_other() {
        check!().with_type::<(Vec<(u8, u8)>, Vec<(u8, u8)>)>().with_iterations(effort::scaled(1_000)).for_each(
            |(old, new)| {
                let page = |sets: &[(u8, u8)]| {
                    let mut page = vec![0; 256];
                    for &(at, byte) in sets {
                        page[usize::from(at).max(HEADER)] = byte;
                    }
                    page
                };
                let (old, new) = (page(old), page(new));
                let mut patch = Vec::new();
                diff(&old, &new, &mut patch);
                assert_eq!(patch.is_empty(), old == new);
                let mut patched = old;
                for _ in 0..2 {
                    apply(&patch, &mut patched).expect("valid");
                    assert_eq!(patched, new);
                }
                if !patch.is_empty() {
                    assert_eq!(apply(&patch[..patch.len() - 1], &mut patched), None);
                    assert_eq!(apply(&patch, &mut patched[..HEADER]), None);
                }
            },
        );
    }
}
