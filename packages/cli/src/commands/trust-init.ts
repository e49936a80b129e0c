import { existsSync } from 'node:fs'
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity'
import { createAgeKey, createPublisher, type PublisherOptions } from '@leastwise/trust/node'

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

/**
 * Creates a trust directory that is safe to commit. With a zone, it also creates that zone, its rescue key and a reader
 * key.
 */
export async function initTrustDirectory(
  options: PublisherOptions,
  zone: string | undefined,
): ReturnType<typeof createPublisher> {
  const pathOf = (name: string): string => join(options.directory, name)
  const files = zone === undefined ? null : firstKeyFilesOf(parseZone(zone))
  if (!existsSync(pathOf('public')) && Object.values(files ?? {}).some((name) => existsSync(pathOf(name))))
    throw new ClusterError('USAGE', 'the directory has a rescue key or a reader key of this zone; move it away first')
  const publisher = await createPublisher(options)
  for (const [name, lines] of Object.entries(GIT_FILES)) await addMissingLines(pathOf(name), lines)
  if (zone === undefined || files === null) return publisher
  const rescue = await createAgeKey()
  await publisher.createZone({ zone, rescue: rescue.recipient })
  const readerKey = await publisher.addReader({ zone, name: FIRST_READER_NAME })
  const onlyNew = { mode: 0o600, flag: 'wx', flush: true }
  await writeFile(pathOf(files.rescue), `# public key: ${rescue.recipient}\n${rescue.identity}\n`, onlyNew)
  await writeFile(pathOf(files.reader), readerKey, onlyNew)
  return publisher
}
