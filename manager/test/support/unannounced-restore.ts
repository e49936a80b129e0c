import * as manager from '@leastwise/manager'
import { vi } from 'vitest'

/** Runs the restore of a testbed without its record in the log, as if a dump or a snapshot were put back. */
export async function withoutAnnouncement(restore: () => Promise<void>): Promise<void> {
  const record = vi.spyOn(manager, 'recordRestore').mockResolvedValue([])
  await restore().finally(() => record.mockRestore())
}
