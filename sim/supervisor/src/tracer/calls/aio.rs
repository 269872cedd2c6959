//! Linux's asynchronous I/O, as libaio uses it. The kernel sees none of it, because its workers would run in real time.
//!
//! A read or a write with `O_DIRECT` takes effect a drawn time after its submission, and so does a sync. So requests overtake each
//! other, and a sync need not cover a write that has not completed. Other reads and writes take effect at once, as in Linux.

use std::collections::{BTreeMap, VecDeque};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use sim_hardware::draw::{Dice, Draw as _};
use syscalls::Sysno;
use xxhash_rust::xxh3::xxh3_64;

use super::Descriptor;
use super::file_io::{Access, Direction};
use super::syncs::{RunningSync, SyncKind, Target};
use super::transfer::Buffers;
use crate::contents::PAGE;
use crate::error::Context as _;
use crate::kernel::Tracee;
use crate::recording::WHOLE_FILE;
use crate::run::DiskCall;
use crate::tracer::host::HostId;
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Halt, Result, Step, Topic, Tracer, failure, unsupported};

/// The commands `IOCB_CMD_…` of `linux/aio_abi.h`.
const PREAD: u16 = 0;
const PWRITE: u16 = 1;
const FSYNC: u16 = 2;
const FDSYNC: u16 = 3;
const POLL: u16 = 5;
const PREADV: u16 = 7;
const PWRITEV: u16 = 8;

/// `IOCB_FLAG_RESFD`: an `eventfd` counts the completion.
const HAS_COUNTER: u64 = 1;

/// The default of `fs.aio-max-nr`.
const MAX_EVENTS: u32 = 65_536;

/// Linux gives each context at least a page of events.
const MIN_EVENTS: u32 = 126;

/// A process, and the address by which it knows the context.
type ContextId = (Pid, u64);

#[derive(Default)]
pub struct Aio {
    contexts: BTreeMap<ContextId, Context>,
    /// By the true time of their next step, and their number.
    requests: BTreeMap<(Duration, u64), (Request, Work)>,
    submitted: u64,
}

struct Context {
    /// How many more requests it takes before some are reaped.
    room: usize,
    /// Each is an `io_event`.
    completed: VecDeque<[u64; 4]>,
}

struct Request {
    number: u64,
    context: ContextId,
    host: HostId,
    /// The program's own word for it, and the address of its `iocb`.
    labels: [u64; 2],
    counter: Option<Descriptor>,
    dice: Dice,
}

enum Work {
    Transfer(Box<Access>, Buffers),
    Sync(RunningSync),
}

impl Aio {
    pub fn next(&self) -> Option<Duration> {
        self.requests.keys().next().map(|(time, _)| *time)
    }

    fn context(&mut self, id: ContextId) -> Result<&mut Context> {
        Ok(self.contexts.get_mut(&id).ok_or(Errno::EINVAL)?)
    }
}

impl Tracer {
    pub(super) fn aio_setup(&mut self, call: &mut Call) -> Result<Step> {
        let (events, [old]) = (call.args[0] as u32, call.tracee.read_words(call.args[1])?);
        if events == 0 || old != 0 {
            return Err(Errno::EINVAL.into());
        } else if events > MAX_EVENTS {
            return Err(Errno::EAGAIN.into());
        }
        // Libraries look for the kernel's ring of events at this address. If they find only zeros, they make the call.
        let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
        let address = call.run_as(Sysno::mmap, [0, PAGE as u64, libc::PROT_READ as u64, flags, u64::MAX, 0])?;
        if address > 0 {
            call.tracee.write_words(call.args[1], [address as u64])?;
            let context = Context { room: MIN_EVENTS.max(2 * events) as usize, completed: VecDeque::new() };
            self.aio.contexts.insert((call.process, address as u64), context);
        }
        Ok(Step::Answer(address.min(0)))
    }

    pub(super) fn aio_destroy(&mut self, call: &mut Call) -> Result<Step> {
        let id = (call.process, call.args[0]);
        if self.aio.requests.values().any(|(request, _)| request.context == id) {
            return Ok(Step::Park(Wait { until: Until::Completed(id.1), deadline: None }));
        }
        self.aio.contexts.remove(&id).ok_or(Errno::EINVAL)?;
        self.wake_reapers(id);
        call.run_as(Sysno::munmap, [id.1, PAGE as u64, 0, 0, 0, 0]).map(Step::Answer)
    }

    pub(super) fn aio_submit(&mut self, call: &mut Call) -> Result<Step> {
        self.aio.context((call.process, call.args[0]))?;
        let count = i64::try_from(call.args[1]).map_err(|_| Errno::EINVAL)?;
        while (call.moved as i64) < count {
            match self.submit(call) {
                Err(Halt::Errno(_)) if call.moved > 0 => break,
                result => result?,
            }
            call.moved += 1;
        }
        Ok(Step::Answer(call.moved as i64))
    }

    /// Submits the request after the `call.moved` first ones.
    fn submit(&mut self, call: &mut Call) -> Result<()> {
        let (tracee, context) = (call.tracee, (call.process, call.args[0]));
        let [iocb] = tracee.read_words(call.args[2].wrapping_add(8 * call.moved))?;
        let [label, key_and_options, command_and_fd, address, len, offset, reserved, flags_and_counter] =
            tracee.read_words(iocb)?;
        let upper = |word: u64| (word >> 32) as i32;
        let (file, command) = (self.descriptor(call, upper(command_and_fd))?, command_and_fd as u16);
        let counter =
            (flags_and_counter & HAS_COUNTER != 0).then(|| self.counter(call, upper(flags_and_counter))).transpose()?;
        let (device, inode) = (file.status.st_dev, file.status.st_ino);
        let kind = match command {
            _ if reserved != 0 => return Err(Errno::EINVAL.into()),
            PREAD | PREADV => DiskCall::Read,
            PWRITE | PWRITEV => DiskCall::Write,
            FSYNC | FDSYNC if [address, len, offset] == [0; 3] => DiskCall::Sync,
            POLL => return unsupported("polling by io_submit"),
            _ => return Err(Errno::EINVAL.into()),
        };
        if device == self.inodes.proc || !(file.is(libc::S_IFREG) || kind == DiskCall::Sync && file.is(libc::S_IFDIR)) {
            return unsupported("io_submit for something else than a file");
        } else if self.aio.context(context)?.room == 0 {
            return Err(Errno::EAGAIN.into());
        } else if self.mirror_of(device).is_some() && self.hits_breakpoint(call, &[kind]) {
            return Err(Halt::Park(Wait { until: Until::Stalled, deadline: Some(self.now()) }));
        }
        let work = if kind == DiskCall::Sync {
            Work::Sync(
                self.begin_sync(SyncKind::Plain, vec![Target { device, inode: Some(inode), range: WHOLE_FILE }])?,
            )
        } else {
            let buffers = match command {
                PREADV | PWRITEV => Buffers::listed(tracee, address, len)?,
                _ => Buffers(vec![[address, len]]),
            };
            let direction = if kind == DiskCall::Read { Direction::Read } else { Direction::Write };
            let access = Access::new(&file, direction, Some(offset), buffers.len(), upper(key_and_options))?;
            Work::Transfer(Box::new(access), buffers)
        };
        self.aio.context(context)?.room -= 1;
        self.aio.submitted += 1;
        let dice = Dice::of([self.dice(Topic::SlowDisk, tracee).draw(), call.moved, 0, 0]);
        let request =
            Request { number: self.aio.submitted, context, host: self.host, labels: [label, iocb], counter, dice };
        // The next append needs the length that this one leaves.
        if matches!(&work, Work::Transfer(access, _) if !access.is_direct || access.appends) {
            return self.advance_request(request, work);
        }
        self.queue_request(request, work, device, kind);
        Ok(())
    }

    /// A write to anything but an `eventfd` could block the tracer.
    fn counter(&self, call: &Call, fd: i32) -> Result<Descriptor> {
        let file = self.descriptor(call, fd)?;
        let name = std::fs::read_link(format!("/proc/self/fd/{}", file.fd.as_raw_fd())).doing("name a descriptor")?;
        if name.as_os_str() == "anon_inode:[eventfd]" { Ok(file) } else { Err(Errno::EINVAL.into()) }
    }

    fn queue_request(&mut self, mut request: Request, work: Work, device: u64, kind: DiskCall) {
        let mut due = self.time + self.device_time(&mut request.dice);
        if self.mirror_of(device).is_some() {
            due += self.slowness(&[kind], &mut request.dice);
        }
        self.aio.requests.insert((due, request.number), (request, work));
    }

    /// Lets the time of the first request come.
    pub(in crate::tracer) fn advance_aio(&mut self) -> Result<()> {
        let Some(((due, _), (request, work))) = self.aio.requests.pop_first() else { return Ok(()) };
        (self.time, self.host, self.schedule.is_quiet) = (self.time.max(due), request.host, false);
        self.advance_request(request, work)
    }

    fn advance_request(&mut self, mut request: Request, work: Work) -> Result<()> {
        let result = match work {
            Work::Sync(sync) => self.end_sync(sync, &mut request.dice),
            Work::Transfer(access, buffers) => match self.transfer_for(&mut request, &access, &buffers) {
                Ok((_, Some(sync))) => {
                    self.queue_request(request, Work::Sync(sync), access.file.status.st_dev, DiskCall::Sync);
                    return Ok(());
                }
                result => result.map(|(count, _)| count),
            },
        };
        let result = match result {
            Err(Halt::Errno(errno)) => failure(errno),
            result => result?,
        };
        let [label, iocb] = request.labels;
        self.aio.context(request.context)?.completed.push_back([label, iocb, result as u64, 0]);
        self.wake_reapers(request.context);
        if let Some(counter) = request.counter {
            // A counter at its limit stays there.
            counter.at_once(|| Ok(nix::unistd::write(&counter.fd, &1_u64.to_ne_bytes()).is_ok()))?;
        }
        Ok(())
    }

    /// Returns how many bytes have moved, and the sync for which they have to wait.
    fn transfer_for(
        &mut self,
        request: &mut Request,
        access: &Access,
        buffers: &Buffers,
    ) -> Result<(i64, Option<RunningSync>)> {
        access.check_alignment(buffers)?;
        let len = self.cut_short(access, &mut request.dice)?.unwrap_or(access.len);
        let data = access.perform(Tracee(request.context.0), buffers, len)?;
        let (count, process, offset) = (data.len() as i64, request.context.0, access.offset);
        if access.direction == Direction::Read || count == 0 {
            return Ok((count, None));
        }
        self.film.add(
            self.time,
            format_args!("thread {process} has {count} bytes written at {offset}: {:016x}", xxh3_64(&data)),
        );
        if let Some(mirror) = &mut self.hosts[self.host].mirror {
            mirror.call = self.film.calls;
        }
        Ok((count, self.record_write(access, data, &mut request.dice)?))
    }

    fn wake_reapers(&mut self, (_, address): ContextId) {
        self.wake(|until| matches!(until, Until::Completed(own) if *own == address));
    }

    /// `io_getevents` and `io_pgetevents`.
    pub(super) fn aio_reap(&mut self, call: &mut Call) -> Result<Step> {
        let [address, least, most, events, _, signals] = call.args;
        let deadline = call.timespec(4)?.map(|timeout| call.began + timeout);
        if least > most || i64::try_from(most).is_err() {
            return Err(Errno::EINVAL.into());
        }
        let context = self.aio.context((call.process, address))?;
        while call.moved < most
            && let Some(event) = context.completed.front()
        {
            call.tracee.write(events.wrapping_add(32 * call.moved), event.map(u64::to_ne_bytes).as_flattened())?;
            context.completed.pop_front();
            context.room += 1;
            call.moved += 1;
        }
        let count = call.moved as i64;
        if call.moved >= least {
            return Ok(Step::Answer(count));
        }
        let has_mask = call.number == Sysno::io_pgetevents && signals != 0;
        let [mask] = if has_mask { call.tracee.read_words(signals)? } else { [0] };
        let interruption = if count == 0 { Interruption::FailsUnder(mask) } else { Interruption::Returns(count) };
        self.park(call, Wait { until: Until::Completed(address), deadline }, interruption, count)
    }

    /// For a process that has lost its memory. Its writes that have not taken effect never do.
    pub(in crate::tracer) fn forget_aio(&mut self, process: Pid) {
        self.aio.contexts.retain(|(owner, _), _| *owner != process);
        for (key, (request, work)) in std::mem::take(&mut self.aio.requests) {
            if request.context.0 != process {
                self.aio.requests.insert(key, (request, work));
            } else if let Work::Sync(sync) = work {
                self.abandon_sync(request.host, sync);
            }
        }
    }
}
