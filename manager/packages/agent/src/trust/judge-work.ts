import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { errorCodeOf } from '@leastwise/contract'
import type { SignedPolicy } from '@leastwise/peer/node-trust'
import {
  admit,
  type ImageSignatures,
  parseImage,
  type Repository,
  type Task as SignedTask,
  type Verdict,
} from '@leastwise/trust'
import type { Credentials } from '@leastwise/trust/node'
import type * as Images from '@leastwise/trust/node/images'
import { describeTaskForSignatureCheck } from './signed-texts.ts'
import type { TaskFieldsToVerify } from './task-fields.ts'
import type { RememberedVerdict, VerdictMemory } from './verdict-memory.ts'

/** Returns the login for the registry of an image. */
export type RegistryLoginLookup = (image: string) => Promise<Credentials | undefined>

/**
 * The inputs of the admission decision that come from this machine and from the registry. An input is fetched only when
 * `admit` needs it.
 */
export interface AdmissionInputs {
  files: Readonly<Record<string, string>>
  signatures?: ImageSignatures | null
  /** The metadata of the last decision. It may hold signatures that this worker has remembered. */
  repository?: Repository | null
  /** The service of which the task is a copy with an image; null for any other task. */
  readonly copyOf: string | null
  /** The revision to which the unfinished update of that service can return. */
  readonly fallback?: number | undefined
  /** Aborts the requests that fetch these inputs. */
  readonly signal?: AbortSignal
}

type RunningState = Pick<SignedTask, 'isRunning'>

/** Compares work with the operators' signatures. */
interface WorkJudge {
  readonly accessTo: (image: string, facts: AdmissionInputs) => Promise<Images.ImageSearch>
  /** Asks the registry which keys have signed an image. */
  readonly fetchSignatures: (
    repository: Repository | null,
    image: string,
    facts: AdmissionInputs,
  ) => Promise<ImageSignatures | null>
  /** Returns the admission decision for a task. Inputs that the decision needs are fetched and added to `facts`. */
  readonly judge: (work: TaskFieldsToVerify, facts: AdmissionInputs, state?: RunningState) => Promise<Verdict>
  /** Stores the signatures of a service's copy that is about to start. */
  readonly remember: (work: TaskFieldsToVerify, facts: AdmissionInputs) => Promise<void>
}

/** The registry client is imported on demand, because its code is large and most nodes run no images. */
export const importImagesModule = async (): Promise<typeof Images> => await import('@leastwise/trust/node/images')

/** Returns the canonical `NAME[:TAG]@sha256:HEX` of an image. By default the digest is the one in the reference. */
export function formatPinnedImage(image: string, sha256 = parseImage(image)?.sha256): string {
  const { name = '', tag = null } = parseImage(image) ?? {}
  return `${name}${tag === null ? '' : `:${tag}`}@sha256:${sha256 ?? ''}`
}

const countDenialReasons = (verdict: Verdict): number => (verdict.allowed ? 0 : verdict.reasons.length)

async function hashFile(path: string): Promise<string | null> {
  try {
    // `O_NONBLOCK` keeps the call from blocking if the path is a pipe.
    const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
    try {
      if (!(await file.stat()).isFile()) return null
      const hash = createHash('sha256')
      for await (const part of file.createReadStream({ autoClose: false })) hash.update(part as Uint8Array)
      return hash.digest('hex')
    } finally {
      await file.close()
    }
  } catch {
    return null
  }
}

/** Returns the SHA-256 in hex of each readable file, by path. */
async function hashFiles(paths: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const digests: (readonly [string, string])[] = []
  for (const path of new Set(paths)) {
    const digest = await hashFile(path)
    if (digest !== null) digests.push([path, digest])
  }
  return Object.fromEntries(digests)
}

export function createWorkJudge(
  policy: SignedPolicy,
  loginFor?: RegistryLoginLookup,
  memory?: VerdictMemory,
  certifiedZone?: string,
): WorkJudge {
  const accessTo: WorkJudge['accessTo'] = async (image, { signal }) => {
    const credentials = await loginFor?.(image)
    const [host = ''] = parseImage(image)?.name.split('/') ?? []
    return {
      credentials: credentials === undefined ? [] : [{ ...credentials, host }],
      ...(signal === undefined ? {} : { signal }),
    }
  }

  const recall = async (
    image: string | undefined,
    { copyOf }: AdmissionInputs,
  ): Promise<readonly RememberedVerdict[]> =>
    copyOf === null || image === undefined ? [] : ((await memory?.recall(copyOf, formatPinnedImage(image))) ?? [])

  const fetchSignatures: WorkJudge['fetchSignatures'] = async (repository, image, facts) => {
    const { imageSignatures } = await importImagesModule()
    const known = (await recall(image, facts)).find(({ keys }) => keys !== null)?.keys ?? null
    const search = { ...(await accessTo(image, facts)), now: policy.now }
    const fresh = await imageSignatures(repository, image, search).catch((error: unknown) => {
      if (known === null || errorCodeOf(error) !== 'SOURCE_UNREACHABLE') throw error
      return known
    })
    if (known === null) return fresh
    // The same keys still sign. The tag may lead to a newer image now, and a Notary server then names only that image.
    if (known.keys.every((key) => fresh?.keys.includes(key) === true))
      return fresh?.sha256 === known.sha256 ? { ...known, ...fresh } : known
    // A signature is revoked. A later outage of the registry must not bring it back.
    await memory?.forget(formatPinnedImage(image))
    return fresh
  }

  const judgeBy = async (
    repository: Repository | null,
    work: TaskFieldsToVerify,
    facts: AdmissionInputs,
    state: RunningState,
  ): Promise<Verdict> => {
    const descriptions = await describeTaskForSignatureCheck(repository, work)
    const node = { zone: policy.zone ?? null, certifiedZone }
    const askAll = () =>
      descriptions.map((task) => admit(repository, { ...task, ...facts, ...state }, node, policy.now()))
    let verdicts = askAll()
    const subjectsOf = (wanted: string): readonly string[] =>
      verdicts.flatMap((verdict) =>
        verdict.allowed ? [] : verdict.reasons.flatMap(({ code, subject }) => (code === wanted ? (subject ?? '') : [])),
      )
    // A tag beside a digest selects its rule only after the registry has confirmed it.
    const { tag = null, sha256 = null } = parseImage(work.image ?? '') ?? {}
    const hasUnconfirmedTag =
      facts.copyOf !== null &&
      tag !== null &&
      sha256 !== null &&
      facts.signatures === undefined &&
      !verdicts.some(({ allowed }) => allowed)
    if (work.image !== undefined && (hasUnconfirmedTag || subjectsOf('SIGNATURES_UNKNOWN').length > 0)) {
      facts.signatures = await fetchSignatures(repository, work.image, facts)
      verdicts = askAll()
    }
    const paths = subjectsOf('FILE_UNKNOWN')
    if (paths.length > 0) {
      facts.files = { ...facts.files, ...(await hashFiles(paths)) }
      verdicts = askAll()
    }
    facts.repository = repository
    return verdicts.reduce((best, verdict) => (countDenialReasons(verdict) < countDenialReasons(best) ? verdict : best))
  }

  const judge: WorkJudge['judge'] = async (work, facts, state = {}) => {
    const present = policy.repository()
    const verdict = await judgeBy(present, work, facts, state)
    if (verdict.allowed || present === null) return verdict
    for (const { roles } of await recall(work.image, facts)) {
      const earlier = (await importImagesModule()).withKeptSignatures(present, roles)
      const remembered = earlier === null ? null : await judgeBy(earlier, work, facts, state)
      if (remembered?.allowed === true) return remembered
    }
    return verdict
  }

  const remember: WorkJudge['remember'] = async (work, facts) => {
    if (memory === undefined || facts.copyOf === null || work.image === undefined) return
    const verdict = await judge(work, facts)
    const { repository = null, signatures: keys = null } = facts
    if (!verdict.allowed || repository === null) return
    const roles = (await importImagesModule()).keepSignatures(repository, verdict)
    await memory.remember({
      service: facts.copyOf,
      image: work.image,
      roles,
      keys,
      ...(facts.fallback === undefined ? {} : { fallback: facts.fallback }),
    })
  }

  return { accessTo, fetchSignatures, judge, remember }
}
