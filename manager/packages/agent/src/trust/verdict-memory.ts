import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import type { ImageSignatures } from '@leastwise/trust'
import type { KeptSignature } from '@leastwise/trust/node/images'

/** The signatures with which this worker has started a copy of a service. */
export interface RememberedVerdict {
  readonly service: string
  /** The canonical `NAME[:TAG]@sha256:HEX`. */
  readonly image: string
  /** The signatures of the operators' roles. */
  readonly roles: readonly KeptSignature[]
  /** The signatures in the image's registry; null if the policy names no key for the image. */
  readonly keys: ImageSignatures | null
  /** Present if the copy was a try of an unfinished update: the revision to which that update can return. */
  readonly fallback?: number
}

/** A worker's own record of the images that it has verified. No manager can add to it. */
export interface VerdictMemory {
  /** Returns the verdicts on one image of one service, the newest first. */
  readonly recall: (service: string, image: string) => Promise<readonly RememberedVerdict[]>
  readonly remember: (verdict: RememberedVerdict) => Promise<void>
  /** Drops the verdicts on an image, for all services. */
  readonly forget: (image: string) => Promise<void>
}

const FILE_NAME = 'verified-images.json'
const FILE_VERSION = 1
// Limit: versions of one service whose signatures a worker remembers. Beyond it: the oldest is forgotten.
const MAX_VERDICTS_PER_SERVICE = 3
// Limit: versions of all services whose signatures a worker remembers. Beyond it: the oldest is forgotten.
const MAX_VERDICTS = 1000

/** A missing or damaged file counts as empty. The worker then runs only what is signed now. */
async function readVerdicts(path: string): Promise<readonly RememberedVerdict[]> {
  try {
    const { version, verdicts } = JSON.parse(await readFile(path, 'utf8')) as {
      readonly version: unknown
      readonly verdicts: readonly RememberedVerdict[]
    }
    return version === FILE_VERSION ? verdicts.filter(({ roles }) => Array.isArray(roles)) : []
  } catch {
    return []
  }
}

const isSameVerdict = (a: RememberedVerdict, b: RememberedVerdict): boolean =>
  isDeepStrictEqual({ ...a, fallback: 0 }, { ...b, fallback: 0 })

/**
 * Returns the verdicts of one service with a new one, the newest first. The tries of one update never push out the
 * version that ran before them.
 */
function withVerdict(before: readonly RememberedVerdict[], verdict: RememberedVerdict): readonly RememberedVerdict[] {
  const former = verdict.fallback === undefined ? undefined : before.find((one) => one.fallback !== verdict.fallback)
  if (former !== undefined && isSameVerdict(former, verdict)) return before
  const all = [verdict, ...before.filter((one) => !isSameVerdict(one, verdict))]
  const kept = all.slice(0, MAX_VERDICTS_PER_SERVICE)
  return former === undefined || kept.includes(former) ? kept : [...kept.slice(0, -1), former]
}

export function createVerdictMemory(dataDirectory: string): VerdictMemory {
  const path = join(dataDirectory, FILE_NAME)
  let known: Promise<readonly RememberedVerdict[]> | null = null
  const change = async (edit: (verdicts: readonly RememberedVerdict[]) => readonly RememberedVerdict[]) => {
    known = (known ?? readVerdicts(path)).then(async (before) => {
      const verdicts = edit(before)
      if (isDeepStrictEqual(verdicts, before)) return before
      const bytes = Buffer.from(`${JSON.stringify({ version: FILE_VERSION, verdicts })}\n`)
      // A full disk must not keep a service down. If the file cannot be replaced, it is removed, because it may hold a
      // verdict that is revoked.
      await rm(`${path}.new`, { force: true })
        .then(async () => {
          await replaceAtomically(path, `${path}.new`, [bytes])
        })
        .catch(async () => {
          await rm(path, { force: true }).catch(() => undefined)
        })
      return verdicts
    })
    await known
  }
  return {
    recall: async (service, image) =>
      (await (known ??= readVerdicts(path))).filter((one) => one.service === service && one.image === image),
    remember: async (verdict) => {
      await change((verdicts) => {
        const own = verdicts.filter((one) => one.service === verdict.service)
        const others = verdicts.filter((one) => one.service !== verdict.service)
        return [...withVerdict(own, verdict), ...others].slice(0, MAX_VERDICTS)
      })
    },
    forget: async (image) => {
      await change((verdicts) => verdicts.filter((one) => one.image !== image))
    },
  }
}
