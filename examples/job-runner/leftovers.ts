// Under root, each job has a user of its own, and shares `/tmp` and `/dev/shm`. No later job could replace its files.

import { spawn } from 'node:child_process'
import { once } from 'node:events'

/** `task.start` draws the users of its programs from here up. */
const FIRST_TASK_UID = 2_000_000_000
/** A job may have made its directories read-only. */
const REMOVE_OWN_FILES = 'chmod -R u+rwX "$@"; find "$@" -xdev -user "$(id -u)" -delete'

export async function removeLeftovers(uid: number): Promise<void> {
  // Without root, the job has the worker's user, whose files must stay.
  const hasOwnUser = process.getuid?.() === 0 && uid >= FIRST_TASK_UID
  if (!hasOwnUser) return

  const search = ['/tmp/', '/dev/shm/', '-maxdepth', '1', '-user', String(uid)]
  const removal = ['-exec', 'sh', '-c', REMOVE_OWN_FILES, 'sh', '{}', '+']
  // With the rights of that user, no link can lead the removal to the files of others.
  const options = { uid, gid: uid, cwd: '/', env: { PATH: process.env['PATH'] }, stdio: 'ignore' } as const
  try {
    await once(spawn('find', [...search, ...removal], options), 'exit')
  } catch (error) {
    // The job's result still counts.
    console.error(`cannot remove the files of the user ${uid}: ${String(error)}`)
  }
}
