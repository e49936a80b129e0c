import type { Task } from '@leastwise/swarm'
import { admit, type ImageSignatures, parseImage, type Task as SignedTask, type Verdict } from '@leastwise/trust'
import type { Credentials } from '@leastwise/trust/node'
import { ClusterError } from '../../errors.ts'
import type { SignedPolicy } from '../../trust/node-trust.ts'
import { hashFiles } from './file-digests.ts'
import { formatReasons, toUntrustedTaskError } from './refusal.ts'
import { describeTaskForSignatureCheck } from './signed-texts.ts'
import { readTaskWork, type TaskWork } from './task-fields.ts'

/** A task that the operators have signed. */
export interface AdmittedTask {
  /**
   * The name under which the task was signed, if that signature does not name the task's service. Otherwise null. The
   * service is then only the manager's word, and must not give the task the user of other work.
   */
  readonly nameWithoutService: () => Promise<string | null>
  /** The verified image as `NAME@sha256:HEX`. Start exactly this reference. Null for a program or a function. */
  readonly image: string | null
  /**
   * Call it just before the start. It checks the task again if the start was delayed, for example by the manager.
   *
   * @throws ClusterError `TASK_UNTRUSTED`
   */
  readonly checkStart: () => Promise<void>
  /**
   * Call it before the running task gets new values. Metadata that has only expired revokes nothing.
   *
   * @throws ClusterError `TASK_UNTRUSTED` if the newest verified metadata does not allow the task.
   */
  readonly checkRenewal: () => Promise<void>
}

/**
 * Resolves if the operators have signed the task.
 *
 * @param signal - Ends the task's requests to registries.
 * @throws ClusterError `TASK_UNTRUSTED` with the reasons if they have not.
 */
export type Admission = (task: Task, signal?: AbortSignal) => Promise<AdmittedTask>

/** Returns the login for the registry of an image. */
export type RegistryLoginLookup = (image: string) => Credentials | undefined

/** The facts that a verdict needs from this machine and from the registry. They are fetched when `admit` asks. */
interface AdmissionInputs {
  files: Readonly<Record<string, string>>
  signatures?: ImageSignatures | null
  /** Ends the requests that fetch them. */
  readonly signal?: AbortSignal
}

/** How long a verdict is valid for the start of its task. */
const VERDICT_VALID_MS = 1_000
/** How long a registry has to resolve a tag. After that, the signed digest runs. */
const RESOLVE_TIMEOUT_MS = 5_000

/** The code for registries is large, and most nodes run no images. */
const importImagesModule = async () => await import('@leastwise/trust/node/images')

/** Returns a function that waits for a refresh which starts after the call. Callers share refreshes. */
function createPolicyRefresher(policy: SignedPolicy): () => Promise<void> {
  let last = Promise.resolve()
  let next: Promise<void> | null = null
  return async () => {
    next ??= last.then(async () => {
      next = null
      await policy.refresh()
    })
    last = next.catch(() => undefined)
    await next
  }
}

const reasonCount = (verdict: Verdict): number => (verdict.allowed ? 0 : verdict.reasons.length)

/** Admits only the tasks that the node's operators have signed. */
export function createSignedTaskAdmission(policy: SignedPolicy, loginFor?: RegistryLoginLookup): Admission {
  const refresh = createPolicyRefresher(policy)
  const accessTo = (image: string, { signal }: AdmissionInputs) => {
    const credentials = loginFor?.(image)
    const [host = ''] = parseImage(image)?.name.split('/') ?? []
    return {
      credentials: credentials === undefined ? [] : [{ ...credentials, host }],
      ...(signal === undefined ? {} : { signal }),
    }
  }

  const fetchSignatures = async (image: string, facts: AdmissionInputs): Promise<ImageSignatures | null> => {
    const { imageSignatures } = await importImagesModule()
    return await imageSignatures(policy.repository(), image, { ...accessTo(image, facts), now: policy.now })
  }

  /** Fetches the metadata again, and the signatures outside it. An unreachable server changes nothing. */
  const update = async ({ image }: TaskWork, facts: AdmissionInputs): Promise<void> => {
    await refresh()
    const known = facts.signatures
    if (image === undefined || known === undefined) return
    const fresh = await fetchSignatures(image, facts).catch(() => known)
    // A tag that led to the digest at the start may have moved since.
    facts.signatures = fresh === null || known?.tag === undefined ? fresh : { ...fresh, tag: known.tag }
  }

  /** Returns the verdict on a task. It adds the facts that are missing for that. */
  const judge = async (
    work: TaskWork,
    facts: AdmissionInputs,
    state: Pick<SignedTask, 'isRunning'> = {},
  ): Promise<Verdict> => {
    const repository = policy.repository()
    const descriptions = await describeTaskForSignatureCheck(repository, work)
    const node = { zone: policy.zone ?? null }
    const askAll = () =>
      descriptions.map((task) => admit(repository, { ...task, ...facts, ...state }, node, policy.now()))
    let verdicts = askAll()
    const subjectsOf = (wanted: string): readonly string[] =>
      verdicts.flatMap((verdict) =>
        verdict.allowed ? [] : verdict.reasons.flatMap(({ code, subject }) => (code === wanted ? (subject ?? '') : [])),
      )
    if (work.image !== undefined && subjectsOf('SIGNATURES_UNKNOWN').length > 0) {
      facts.signatures = await fetchSignatures(work.image, facts)
      verdicts = askAll()
    }
    const paths = subjectsOf('FILE_UNKNOWN')
    if (paths.length > 0) {
      facts.files = { ...facts.files, ...(await hashFiles(paths)) }
      verdicts = askAll()
    }
    return verdicts.reduce((best, verdict) => (reasonCount(verdict) < reasonCount(best) ? verdict : best))
  }

  /** Returns the digest of the task's image, or null for other work. */
  const requireSignature = async (work: TaskWork, facts: AdmissionInputs): Promise<string | null> => {
    const verdict = await judge(work, facts)
    if (verdict.allowed) return verdict.sha256
    throw toUntrustedTaskError(work, verdict.reasons, policy.failure())
  }

  /** Fixes the digest of an admitted image. The registry is asked only now, so an unsigned name causes no request. */
  const pinImage = async (work: TaskWork, signed: string, facts: AdmissionInputs) => {
    const { image = '' } = work
    const { name = '', tag = null, sha256: given } = parseImage(image) ?? {}
    const resolve = async (): Promise<string> => {
      const { resolveImage } = await importImagesModule()
      return (await resolveImage(image, { ...accessTo(image, facts), timeoutMs: RESOLVE_TIMEOUT_MS })).sha256
    }
    // The signed digest is safe to run without an answer of the registry. The engine may have that image.
    const sha256 = given ?? facts.signatures?.sha256 ?? (await resolve().catch(() => signed))
    const pinned = { ...work, image: `${name}${tag === null ? '' : `:${tag}`}@sha256:${sha256}` }
    if (sha256 !== signed && !(await judge(pinned, facts)).allowed)
      throw toUntrustedTaskError(work, [{ code: 'TAG_MOVED', subject: `sha256:${sha256}` }], policy.failure())
    return { work: pinned, image: `${name}@sha256:${sha256}` }
  }

  /** Whether a new task would run another digest. The signatures in the facts belong to the running digest. */
  const isReplaced = async (asked: TaskWork, running: string | null, { signatures: _, ...facts }: AdmissionInputs) => {
    const verdict = running === null ? null : await judge(asked, facts).catch(() => null)
    return verdict?.allowed === true && running?.endsWith(`@sha256:${verdict.sha256}`) === false
  }

  return async (task, signal) => {
    const asked = readTaskWork(task)
    await refresh()
    const facts: AdmissionInputs = { files: {}, ...(signal === undefined ? {} : { signal }) }
    const digest = await requireSignature(asked, facts)
    const { work, image } = digest === null ? { work: asked, image: null } : await pinImage(asked, digest, facts)
    const admittedAt = policy.now()
    return {
      image,
      nameWithoutService: async () => {
        const { service: _, ...alone } = work
        const verdict = await judge(alone, facts)
        return verdict.allowed ? verdict.name : null
      },
      checkStart: async () => {
        if (Math.abs(policy.now() - admittedAt) <= VERDICT_VALID_MS) return
        await update(work, facts)
        facts.files = {}
        await requireSignature(work, facts)
      },
      checkRenewal: async () => {
        await update(work, facts)
        // The task runs the files that it started with, even if a deployment has replaced them since.
        const verdict = await judge(work, facts, { isRunning: true })
        if (verdict.allowed) return
        const remedy = (await isReplaced(asked, image, facts))
          ? 'its tag is now signed with another digest, so restart it'
          : `sign it again, or remove it: ${formatReasons(verdict.reasons, work)}`
        throw new ClusterError('TASK_UNTRUSTED', `the task is not signed any more, so it gets no new values; ${remedy}`)
      },
    }
  }
}
