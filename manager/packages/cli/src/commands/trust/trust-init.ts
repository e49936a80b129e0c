import { existsSync } from 'node:fs'
import { appendFile, mkdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceAtomically, syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { holdDirectory } from '@leastwise/storage/directory/hold-directory.ts'
import { createAgeKey, createPublisher, openPublisher, type PublisherOptions } from '@leastwise/trust/node'

/** Git must take no private key, and must not convert the line ends of files whose digests are signed. */
const GIT_FILES = {
  '.gitignore': ['/keys/', '*.key'],
  '.gitattributes': ['/public/** -text', '/sealed/** -text', '/draft/** -text'],
}

const FIRST_READER_NAME = 'first'

/** The names of the files with the two keys that must leave the directory. */
export const firstKeyFilesOf = (zone: string): { readonly rescue: string; readonly reader: string } => ({
  rescue: `${zone}.rescue.key`,
  reader: `${zone}.reader.key`,
})

async function addMissingLines(path: string, lines: readonly string[]): Promise<void> {
  const text = existsSync(path) ? await readFile(path, 'utf8') : ''
  const missing = lines.filter((line) => !text.split(/\r?\n/).includes(line))
  if (missing.length > 0)
    await appendFile(path, `${text === '' || text.endsWith('\n') ? '' : '\n'}${missing.join('\n')}\n`)
}

type WholePublisher = Awaited<ReturnType<typeof createPublisher>>

async function writeKeyFile(path: string, text: string): Promise<void> {
  const temporary = `${path}.new.key`
  await rm(temporary, { force: true })
  await replaceAtomically(path, temporary, [Buffer.from(text)])
}

/** Creates the zone and its first reader. It continues where an interrupted call has stopped. */
async function createFirstZone(
  publisher: WholePublisher,
  zone: string,
  rescue: string,
  readerPath: string,
): Promise<void> {
  await publisher.createZone({ zone, rescue })
  if (existsSync(readerPath)) return
  const [reader, { zones = [] }] = [{ zone, name: FIRST_READER_NAME }, await publisher.status()]
  if (zones.some((each) => each.zone === zone && each.readers.includes(reader.name)))
    await publisher.removeReader(reader)
  await writeKeyFile(readerPath, await publisher.addReader(reader))
}

/** The rescue key is written first, and gets its final name last. So a later call can finish an interrupted one. */
async function fillDirectory(options: PublisherOptions, zone: string | undefined): Promise<WholePublisher> {
  const pathOf = (name: string): string => join(options.directory, name)
  const files = zone === undefined ? null : firstKeyFilesOf(zone)
  const [rootPath, unfinishedPath] = [pathOf('public/root.json'), pathOf(`${zone ?? ''}.unfinished.key`)]
  const isNew = !existsSync(rootPath) && !existsSync(pathOf('keys/seen'))
  if (isNew) {
    if (Object.values(files ?? {}).some((name) => existsSync(pathOf(name))))
      throw new ClusterError('USAGE', 'the directory has a rescue key or a reader key of this zone; move it away first')
    for (const [name, lines] of Object.entries(GIT_FILES)) await addMissingLines(pathOf(name), lines)
  }
  if (zone === undefined || files === null) return await createPublisher(options)
  if (isNew) {
    const { recipient, identity } = await createAgeKey()
    await writeKeyFile(unfinishedPath, `# public key: ${recipient}\n${identity}\n`)
  }
  const publisher =
    !isNew && existsSync(unfinishedPath)
      ? await openPublisher({ ...options, root: await readFile(rootPath) })
      : await createPublisher(options)
  const [rescue = ''] = /age1\w+/.exec(await readFile(unfinishedPath, 'utf8')) ?? []
  await createFirstZone(publisher, zone, rescue, pathOf(files.reader))
  await rename(unfinishedPath, pathOf(files.rescue))
  await syncDirectory(options.directory)
  return publisher
}

/** Returns null if the directory cannot hold a lock, as on a file system without sockets. */
async function lockDirectory(directory: string): Promise<{ readonly release: () => void } | null> {
  return await holdDirectory(directory, 'init', ClusterError).catch((error: unknown) => {
    if (errorCodeOf(error) !== 'ALREADY_RUNNING') return null
    throw new ClusterError('ALREADY_RUNNING', 'another trust init is running in this directory; wait for its end')
  })
}

/**
 * Creates a trust directory that is safe to commit. With a zone, it also creates that zone, its rescue key and a reader
 * key.
 */
export async function initTrustDirectory(options: PublisherOptions, zone: string | undefined): Promise<WholePublisher> {
  if (zone !== undefined) parseZone(zone)
  await mkdir(options.directory, { recursive: true })
  // A second call would replace the rescue key, to which the first one encrypts the key of the zone.
  const lock = await lockDirectory(options.directory)
  try {
    return await fillDirectory(options, zone)
  } finally {
    lock?.release()
  }
}
