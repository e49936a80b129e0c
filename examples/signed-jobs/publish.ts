// Sends a publication to the server, unless that would undo a change. This needs no key that can sign a job.

import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { openSigner } from 'leastwise/identity/node'
import { clearWrapper } from 'leastwise/raftlog'
import { openPublisher } from 'leastwise/trust/node'
import { call } from '../job-runner/admin-commands.ts'
import { warn } from '../job-runner/command-line.ts'
import { type Publication, TIMER_KEY_FILE } from './signing.ts'

type Files = Publication['files']

/** A restored server has forgotten the last publication, but the workers have not. */
const LAST_FILE = 'data/published.json'

export async function publish({ files, sealed }: Publication, replace: boolean): Promise<void> {
  const served = await call<Files>('/published')
  const last: Files = existsSync(LAST_FILE) ? JSON.parse(await readFile(LAST_FILE, 'utf8')) : {}
  const directory = await mkdtemp('data/publishing-')
  try {
    const next = await successorOf([served, last], files, directory, replace)
    await call('/publish', { files: next, replaces: served['timestamp.json'] })
    await writeFile(`${directory}/next`, JSON.stringify(next))
    await rename(`${directory}/next`, LAST_FILE)
  } finally {
    await rm(directory, { recursive: true })
  }
  for (const secret of sealed) await call('/secret', secret)
}

/** Returns `files` if they have each change of the earlier publications. With a timer's key, it renews them first. */
async function successorOf(earlier: Files[], files: Files, directory: string, replace: boolean): Promise<Files> {
  await mkdir(`${directory}/public`)
  for (const [name, text] of Object.entries(files)) await writeFile(`${directory}/public/${basename(name)}`, text)
  const signers = existsSync(TIMER_KEY_FILE) ? [openSigner(await readFile(TIMER_KEY_FILE))] : []
  const root = await readFile(`${directory}/public/root.json`)
  const publisher = await openPublisher({ directory, root, signers, wrapper: clearWrapper, onWarning: warn })

  for (const each of earlier) {
    const copy = new Map(Object.entries(each).map(([name, text]) => [name, Buffer.from(text)]))
    // This rejects with PUBLICATION_BEHIND if the copy has a change that `files` lack.
    if (copy.size > 0 && (await publisher.compare(copy, { replace })) === 'foreign' && !replace)
      throw new Error('other keys have published before; if you have begun again with `init`, run `publish replace`')
  }
  if (signers.length > 0 && (await publisher.renew()) !== null)
    warn(`${TIMER_KEY_FILE} is replaced, and renews nothing; run \`operator.ts timer\` again`)
  const renewed = await publisher.publicFiles()
  if (renewed === null)
    throw new Error('workers know a later renewal; publish on the machine that renews, or run `operator.ts rotate`')
  return { ...files, ...Object.fromEntries([...renewed].map(([name, bytes]) => [name, Buffer.from(bytes).toString()])) }
}
