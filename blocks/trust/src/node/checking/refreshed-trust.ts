// Keeps a worker's signed metadata fresh, from a source that may fail, hang or lie.

import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { asError, awaitUnlessAborted, createDeadline, createSerialQueue, errorCodeOf } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { TrustError } from '../../errors.ts'
import { formatCause } from '../../failure-cause.ts'
import type { MetadataSource, TrustMemory } from '../../ports.ts'
import type { Repository } from '../../verify/repository.ts'
import { createTrust, openTrust, type Trust, type TrustParts } from '../../verify/trust.ts'
import { fileMemory } from './file-memory.ts'
import { systemKeys } from './system-keys.ts'

export interface RefreshedTrust {
  /** Resolves after a refresh that has begun after this call. It never rejects. */
  readonly refresh: () => Promise<void>
  /** Throws while no metadata is known, and after `close`. */
  readonly repository: () => Repository
  /** The error of the last refresh, if it has failed. */
  readonly failure: () => Error | undefined
  readonly close: () => Promise<void>
}

const POLL_MS = 60_000
const FILE_TIMEOUT_MS = 60_000

/** What to do about a memory that is lost or damaged. */
const MEMORY_REMEDY =
  'restore it, or use a new reader key with an empty directory, because the former key would accept withdrawn work there'

async function createDirectory(directory: string): Promise<void> {
  try {
    const firstCreated = await mkdir(directory, { recursive: true, mode: 0o700 })
    if (firstCreated !== undefined) await syncDirectory(dirname(firstCreated))
  } catch (cause) {
    const message = `the directory of the work check cannot be created${formatCause(cause)}; give one that this user can write`
    throw new TrustError('STATE_FAILED', message, { cause })
  }
}

/**
 * Opens the memory of `openWorkCheck`, which is a file with the newest signed metadata that the worker has verified. A
 * worker that began again without it would accept withdrawn work. So an empty file beside the memory, the mark, shows
 * that there was one. Nothing shows the loss of the whole directory.
 *
 * @param root - The SHA-256 of the operators' root. It names the files, so that a key of another root takes effect.
 */
async function openMarkedMemory(directory: string, root: string): Promise<TrustMemory> {
  const seen = fileMemory(join(directory, `seen-${root}`))
  const mark = fileMemory(join(directory, `begun-${root}`))
  const isMarked = async (): Promise<boolean> => (await mark.load()) !== null
  await createDirectory(directory)
  return {
    load: async () => {
      const bytes = await seen.load()
      if (bytes === null && (await isMarked()))
        throw new TrustError('STATE_LOST', `the file seen-${root} of the work check is gone; ${MEMORY_REMEDY}`)
      return bytes
    },
    save: async (bytes) => {
      // Otherwise a running worker whose directory was removed would learn of no further withdrawal.
      await createDirectory(directory)
      await seen.save(bytes)
      if (!(await isMarked())) await mark.save(new Uint8Array())
    },
  }
}

/** Limits the time for each file. One request that never ends would otherwise hide each later withdrawal of work. */
const withDeadline = (source: MetadataSource, signal: AbortSignal): MetadataSource => ({
  ...(source.host !== undefined && { host: source.host }),
  fetch: async (name, maxBytes) => {
    signal.throwIfAborted()
    using deadline = createDeadline(signal, FILE_TIMEOUT_MS, systemClock)
    return await awaitUnlessAborted(source.fetch(name, maxBytes), deadline.signal)
  },
})

/** Returns null if nothing is stored yet. It does not ask the source. */
async function openStoredTrust(parts: TrustParts): Promise<Trust | null> {
  const stored = await parts.memory.load()
  if (stored === null) return null
  return await openTrust(parts).catch((cause: unknown) => {
    if (errorCodeOf(cause) !== 'STATE_DAMAGED') throw cause
    const message = `a file in the directory of the work check is damaged; ${MEMORY_REMEDY}`
    throw new TrustError('STATE_DAMAGED', message, { cause })
  })
}

/** @param root - The SHA-256 of the operators' root. */
export async function openRefreshedTrust(
  root: string,
  directory: string,
  source: MetadataSource,
): Promise<RefreshedTrust> {
  const closing = new AbortController()
  const { signal } = closing
  const parts: TrustParts = {
    dialect: 'tuf',
    digest: systemDigest,
    keys: systemKeys,
    memory: await openMarkedMemory(directory, root),
    source: withDeadline(source, signal),
    now: () => Date.now(),
  }
  const inTurn = createSerialQueue()
  let trust = await openStoredTrust(parts)
  let nextRefresh: Promise<void> | undefined
  let failure: Error | undefined

  const refreshNow = async (): Promise<void> => {
    nextRefresh = undefined
    if (signal.aborted) return
    try {
      // An earlier attempt may have stored the root before it failed, so the stored state is tried first.
      trust ??= await openStoredTrust(parts)
      trust ??= await createTrust(root, parts)
      await trust.refresh()
      failure = undefined
    } catch (thrown) {
      const error = asError(thrown)
      const isNewFailure = error.message !== failure?.message
      failure = error
      if (isNewFailure && !closing.signal.aborted)
        emitWarning(`openWorkCheck: the signed metadata was not refreshed: ${error.message}`, {
          code: 'LEASTWISE_METADATA_NOT_REFRESHED',
        })
    }
  }
  // A refresh that is under way may have missed a publication. So all callers share the one after it.
  const refresh = async (): Promise<void> => {
    nextRefresh ??= inTurn(refreshNow)
    await nextRefresh
  }
  // An idle worker must learn of a withdrawal while its server is still honest.
  const timer = setInterval(() => void refresh(), POLL_MS).unref()
  void refresh()
  return {
    refresh,
    failure: () => failure,
    repository: () => {
      if (signal.aborted)
        throw new TrustError('ALREADY_CLOSED', 'the work check is closed; close it after the last task has ended')
      const repository = trust?.repository() ?? null
      if (repository !== null) return repository
      throw failure ?? new TrustError('METADATA_MISSING', 'no signed metadata is verified yet; try again')
    },
    close: async () => {
      clearInterval(timer)
      closing.abort()
      // A refresh that is under way may still write to the directory.
      await inTurn(() => undefined)
    },
  }
}
