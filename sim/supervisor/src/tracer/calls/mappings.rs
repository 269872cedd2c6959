//! Mappings of files. A write through one makes no call, so the mirror has to learn which files can change in that way.

use nix::fcntl::OFlag;
use nix::libc;

use crate::contents::PAGE;
use crate::tracer::maps::shared_parts;
use crate::tracer::{Call, Result, Step, Tracer};

impl Tracer {
    pub(super) fn map(&mut self, call: &mut Call) -> Result<Step> {
        let address = call.run()?;
        if address >= 0 && call.int(3) & (libc::MAP_SHARED | libc::MAP_ANONYMOUS) == libc::MAP_SHARED {
            let file = self.descriptor(call, call.int(4))?;
            if file.is(libc::S_IFREG) && file.status.st_nlink > 0 && file.flags()?.contains(OFlag::O_RDWR) {
                self.inodes.note_mapping(&file.status, file.reopen()?, self.date());
            }
            if let Some(mirror) = self.mirror_of(file.status.st_dev)
                && file.flags()?.contains(OFlag::O_RDWR)
            {
                mirror.map(file.status.st_ino, file.reopen()?);
                if call.int(2) & libc::PROT_WRITE != 0 {
                    mirror.watch(file.status.st_ino)?;
                }
            }
        }
        Ok(Step::Answer(address))
    }

    pub(super) fn protect(&mut self, call: &mut Call) -> Result<Step> {
        if call.int(2) & libc::PROT_WRITE != 0 && self.mirror().is_some_and(|mirror| mirror.has_read_only_mapping()) {
            for (place, _) in shared_parts(call.tracee, call.args[0], call.args[1])? {
                if let Some(mirror) = self.mirror_of(place.device) {
                    mirror.watch(place.inode)?;
                }
            }
        }
        call.run().map(Step::Answer)
    }

    /// `mincore`. Each mapped page counts as resident, because the truth depends on the machine.
    #[expect(clippy::unused_self, reason = "all imitations have one signature")]
    pub(super) fn residency(&mut self, call: &mut Call) -> Result<Step> {
        let result = call.run()?;
        if result == 0 {
            call.tracee.write(call.args[2], &vec![1; (call.args[1] as usize).div_ceil(PAGE)])?;
        }
        Ok(Step::Answer(result))
    }
}
