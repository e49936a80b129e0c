import { createHash } from 'node:crypto'
import type { SecretReader } from '@leastwise/secrets/ports.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import { stripRotationSuffix } from '../secrets/tasks/task-contents.ts'
import type { ValueVerifier } from './value-verifier.ts'

/** The opened values of a node's tasks, by the digest of their files. Each file is decrypted once. */
export type OpenedValues = Map<string, { readonly value: Promise<Secret>; users: number }>

/** The reader of one task. It opens the task's sealed values, and passes the other values on. */
export interface TaskValues extends SecretReader {
  /** Wipes each opened value that no other task uses. */
  readonly close: () => void
}

interface TaskValuesOptions {
  readonly verifier: ValueVerifier
  readonly opened: OpenedValues
  /** Provides the values as the manager has sent them. */
  readonly reader: SecretReader
  readonly versions: () => ReadonlyMap<string, number>
  /** The signed name of each sealed secret, by its id. */
  readonly names: ReadonlyMap<string, string>
  /** Called before a new file is checked. */
  readonly refresh: () => Promise<void>
  readonly onRefused: (id: string, error: unknown) => void
}

export function openTaskValues({
  verifier,
  opened,
  reader,
  versions,
  names,
  refresh,
  onRefused,
}: TaskValuesOptions): TaskValues {
  /** The digest of the last accepted file, by the id of the value. */
  const accepted = new Map<string, string>()
  let isClosed = false

  const release = (id: string): void => {
    const digest = accepted.get(id) ?? ''
    const entry = opened.get(digest)
    accepted.delete(id)
    if (entry === undefined) return
    entry.users -= 1
    if (entry.users > 0) return
    opened.delete(digest)
    entry.value.then(
      (value) => value[Symbol.dispose](),
      () => undefined,
    )
  }
  const open = async (id: string, name: string, file: Uint8Array): Promise<Secret> => {
    const digest = createHash('sha256').update(file).digest('hex')
    // A file that the task has already is not checked again. So a running task keeps its value when the signature ends.
    const known = accepted.get(id) === digest ? opened.get(digest) : undefined
    if (known !== undefined) return (await known.value).clone()
    await refresh()
    const decrypt = verifier.verify(name, file)
    const entry = opened.get(digest) ?? { value: decrypt().then((bytes) => new Secret(bytes)), users: 0 }
    const copy = entry.value.then((value) => value.clone())
    release(id)
    entry.users += 1
    opened.set(digest, entry)
    accepted.set(id, digest)
    if (isClosed) release(id)
    return await copy
  }
  return {
    read: async (id, options) => {
      const name = names.get(stripRotationSuffix(id))
      if (name === undefined) return await reader.read(id, options)
      // The other value of a rotation is wiped when the manager has removed it.
      for (const other of [`${id}.next`, `${id}.previous`])
        if (accepted.has(other) && !versions().has(other)) release(other)
      using file = await reader.read(id, options)
      try {
        return await file.expose(async (bytes) => await open(id, name, bytes))
      } catch (error) {
        onRefused(id, error)
        throw error
      }
    },
    close: () => {
      isClosed = true
      for (const id of [...accepted.keys()]) release(id)
    },
  }
}
