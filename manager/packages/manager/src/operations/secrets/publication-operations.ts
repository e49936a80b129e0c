import { createHash } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { readPublication, storePublication } from '@leastwise/contract'
import { checkPublication, encodePublication } from '@leastwise/operator/publication-form'
import { readMetadataFile } from '../../state/metadata-directory.ts'
import type { StoredPublication } from '../../state/parts/publication.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'

const idOf = (stored: StoredPublication): string =>
  stored === null ? '' : createHash('sha256').update(stored).digest('hex')

async function encodeDirectory(directory: string): Promise<string> {
  const files = (await readdir(directory).catch(() => [])).flatMap((name) => {
    const file = readMetadataFile(directory, name)
    return file === null ? [] : [[name, file] as const]
  })
  return encodePublication(new Map(files))
}

export const createPublicationHandlers = ({ store, trustPublic }: OperationContext): readonly OperationHandler[] => [
  defineHandler(readPublication, async () => {
    const fromDirectory = trustPublic === undefined ? null : await encodeDirectory(trustPublic)
    const stored = store.state().publication
    return {
      stored,
      id: idOf(stored),
      fromDirectory,
      ...(store.caller.mayPublish === false ? { mayPublish: false } : {}),
    }
  }),
  defineHandler(storePublication, async ({ publication, replaces }) => {
    checkPublication(publication)
    let isStored = false as boolean
    await store.commit((state) => {
      isStored = idOf(state.publication) === replaces
      return isStored ? [{ part: 'publication', command: { type: 'publication-stored', publication } }] : []
    })
    return { isStored }
  }),
]
