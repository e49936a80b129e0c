// Sends a publication to the server, unless that would undo a change. This needs no key that can sign a job.

import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { openSigner } from 'leastwise/identity/node'
import { clearWrapper } from 'leastwise/raftlog'
import { openPublisher, type Publisher } from 'leastwise/trust/node'
import { call } from '../job-runner/admin-commands.ts'
import { warn } from '../job-runner/command-line.ts'
import { describeError } from '../job-runner/http.ts'
import { PUBLICATION_FILE, type Publication, TIMER_KEY_FILE } from './signing.ts'

type Files = Publication['files']
type ComparingPublisher = Awaited<ReturnType<typeof openPublisher>>

/** What this machine has sent last. A restored server has forgotten that, but the workers have not. */
const LAST_FILE = 'data/published.json'

/** With `replace`, new keys may drop the changes that the former keys have signed. */
export async function publish(replace: boolean): Promise<void> {
  const { files, sealed } = await readPublication()
  const servedFiles = await call<Files>('/published')
  const lastFiles = existsSync(LAST_FILE) ? await readJson<Files>(LAST_FILE, 'remove it') : {}

  const directory = await mkdtemp('data/publishing-')
  try {
    const publisher = await openTemporaryPublisher(directory, files)
    await checkSuccession(publisher, 'the server', servedFiles, replace)
    if (!isDeepStrictEqual(lastFiles, servedFiles)) await checkSuccession(publisher, LAST_FILE, lastFiles, replace)
    if (existsSync(TIMER_KEY_FILE)) await renew(publisher)
    const nextFiles = { ...files, ...(await currentFilesOf(publisher)) }

    // The server refuses if somebody else has published since the comparison.
    await call('/publish', { files: nextFiles, replaces: servedFiles['timestamp.json'] })
    await writeFile(`${directory}/sent.json`, JSON.stringify(nextFiles), { flush: true })
    await rename(`${directory}/sent.json`, LAST_FILE)
  } finally {
    await rm(directory, { recursive: true })
  }
  // The values come last, because an older `trust/` may have sealed them for a removed reader.
  for (const secret of sealed) await call('/secret', secret)
}

async function readPublication(): Promise<Publication> {
  const remedy = 'run `operator.ts renew`, which writes it'
  const { files, sealed } = (await readJson<Partial<Publication> | null>(PUBLICATION_FILE, remedy)) ?? {}
  if (!files?.['root.json'] || !Array.isArray(sealed))
    throw new Error(`${PUBLICATION_FILE} is no publication; ${remedy}`)
  return { files, sealed }
}

async function readJson<Content>(path: string, remedy: string): Promise<Content> {
  try {
    // The decoder drops a byte order mark.
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(await readFile(path))) as Content
  } catch (error) {
    throw new Error(`${path} cannot be read (${describeError(error)}); ${remedy}`)
  }
}

/** This publisher has no key but that of a timer, so its wrapper has nothing to encrypt. */
async function openTemporaryPublisher(directory: string, files: Files): Promise<ComparingPublisher> {
  await mkdir(`${directory}/public`)
  for (const [name, text] of Object.entries(files)) await writeFile(`${directory}/public/${basename(name)}`, text)
  const root = await readFile(`${directory}/public/root.json`)
  const signers = existsSync(TIMER_KEY_FILE) ? [openSigner(await readFile(TIMER_KEY_FILE))] : []
  return await openPublisher({ directory, root, signers, wrapper: clearWrapper, onWarning: warn })
}

/** Throws unless the publisher has each change of the earlier files, which come from `place`. */
async function checkSuccession(
  publisher: ComparingPublisher,
  place: string,
  earlierFiles: Files,
  replace: boolean,
): Promise<void> {
  const copy = new Map(Object.entries(earlierFiles).map(([name, text]) => [name, Buffer.from(String(text))]))
  if (copy.size === 0) return
  try {
    const relation = await publisher.compare(copy, { replace })
    if (relation !== 'foreign' || replace) return
  } catch (error) {
    const { code } = error as { code?: string }
    if (code !== 'PUBLICATION_BEHIND') throw error
    const remedy = 'get the newest trust/, and repeat your change there; see "Keep one trust/" in the guide'
    throw new Error(`${code}: ${place} has a change that ${PUBLICATION_FILE} lacks; ${remedy}`, { cause: error })
  }
  throw new Error(
    `${place} has the files of other keys; if you have begun again with \`init\`, run \`publish replace\``,
  )
}

async function renew(publisher: Publisher): Promise<void> {
  const unsignedDraft = await publisher.renew()
  if (unsignedDraft) warn(`${TIMER_KEY_FILE} is replaced, and renews nothing; run \`operator.ts timer\` again`)
}

async function currentFilesOf(publisher: ComparingPublisher): Promise<Files> {
  const files = await publisher.publicFiles()
  // Workers ignore a version that is not higher than one that they have seen.
  if (files === null)
    throw new Error('workers know a later renewal; publish on the machine that renews, or run `operator.ts rotate`')
  return Object.fromEntries([...files].map(([name, bytes]) => [name, Buffer.from(bytes).toString()]))
}
