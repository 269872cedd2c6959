//! The allocator of the program: mimalloc, behind a stack of free blocks for each small size in each thread.
//!
//! A universe allocates and frees millions of small blocks. mimalloc hands out all other free blocks of a page before it reuses
//! one, so many allocations miss the processor's first cache. A stack hands out the block that was freed last, which is still there.
//! It reports each block to [`heap`].
//!
//! Huge blocks, such as simulated files, come from the system's allocator. That lets them grow without a copy and gives them back at
//! once. mimalloc would keep each outgrown copy for a while, and so double the peak of a sweep.
//!
//! # Soundness
//! The layout of a block decides where it comes from, and where it goes back to.
//! A small block comes from mimalloc, with the layout of its size class. While it is on a stack, only that thread knows it, and its
//! first word points to the next block. The smallest class has room for that word. mimalloc lets any thread free any block.

#![expect(unsafe_code, reason = "an allocator, see above")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr::{self, NonNull};

use mimalloc::MiMalloc;
use sim_hardware::heap;

/// The sizes of the classes are multiples of this, which is also their alignment.
const STEP: usize = 16;
const CLASSES: usize = 64;
/// A stack keeps at most so many blocks. That is about 2 MB for a thread.
const MOST_BLOCKS: usize = 64;
/// From this size on, a block is huge.
const HUGE: usize = 4 << 20;

pub struct Allocator;

type Link = Option<NonNull<u8>>;

struct Stack {
    top: Cell<Link>,
    blocks: Cell<usize>,
}

struct Stacks([Stack; CLASSES]);

thread_local! {
    static STACKS: Stacks = const { Stacks([const { Stack { top: Cell::new(None), blocks: Cell::new(0) } }; CLASSES]) };
}

fn class_of(layout: Layout) -> Option<usize> {
    let class = layout.size().wrapping_sub(1) / STEP;
    (class < CLASSES && layout.align() <= STEP).then_some(class)
}

/// The allocator of a block without a class.
fn source(layout: Layout) -> &'static dyn GlobalAlloc {
    if layout.size() < HUGE { &MiMalloc } else { &System }
}

fn layout_of(class: usize) -> Layout {
    // SAFETY: The alignment is a power of two, and the size is small.
    unsafe { Layout::from_size_align_unchecked((class + 1) * STEP, STEP) }
}

impl Stack {
    fn pop(&self) -> Link {
        let block = self.top.get()?;
        // SAFETY: `push` has written the link.
        self.top.set(unsafe { block.cast::<Link>().read() });
        self.blocks.update(|blocks| blocks - 1);
        Some(block)
    }

    /// Returns false if the stack is full.
    ///
    /// # Safety
    /// The block is of this class, and nobody uses it any more.
    unsafe fn push(&self, block: NonNull<u8>) -> bool {
        let has_room = self.blocks.get() < MOST_BLOCKS;
        if has_room {
            // SAFETY: Each class is large enough for a link, and aligned for it.
            unsafe { block.cast::<Link>().write(self.top.replace(Some(block))) };
            self.blocks.update(|blocks| blocks + 1);
        }
        has_room
    }
}

/// Each universe has a thread of its own, so a sweep would lose memory without this.
impl Drop for Stacks {
    fn drop(&mut self) {
        for (class, stack) in self.0.iter().enumerate() {
            while let Some(block) = stack.pop() {
                // SAFETY: mimalloc has allocated it with this layout.
                unsafe { MiMalloc.dealloc(block.as_ptr(), layout_of(class)) };
            }
        }
    }
}

// SAFETY: See the head of this file. A caller frees a block with the layout that it has asked for, and so with the same class.
unsafe impl GlobalAlloc for Allocator {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        heap::note_allocation(layout.size());
        let Some(class) = class_of(layout) else { return unsafe { source(layout).alloc(layout) } };
        match STACKS.try_with(|stacks| stacks.0[class].pop()) {
            Ok(Some(block)) => block.as_ptr(),
            _ => unsafe { MiMalloc.alloc(layout_of(class)) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        heap::note_allocation(layout.size());
        unsafe { source(layout).alloc_zeroed(class_of(layout).map_or(layout, layout_of)) }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        heap::note_release(layout.size());
        let Some(class) = class_of(layout) else { return unsafe { source(layout).dealloc(block, layout) } };
        if STACKS.try_with(|stacks| unsafe { stacks.0[class].push(NonNull::new_unchecked(block)) }) != Ok(true) {
            unsafe { MiMalloc.dealloc(block, layout_of(class)) };
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        let new = unsafe { Layout::from_size_align_unchecked(size, old.align()) };
        match (class_of(old), class_of(new)) {
            (from, to) if from == to && (old.size() < HUGE) == (size < HUGE) => {
                heap::note_release(old.size());
                heap::note_allocation(size);
                if from.is_none() { unsafe { source(old).realloc(block, old, size) } } else { block }
            }
            _ => unsafe {
                let moved = self.alloc(new);
                if !moved.is_null() {
                    ptr::copy_nonoverlapping(block, moved, old.size().min(size));
                    self.dealloc(block, old);
                }
                moved
            },
        }
    }
}
