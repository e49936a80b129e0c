import { ClusterError, copyFactsOf } from '@leastwise/contract'
import type { SignedPolicy } from '@leastwise/peer/node-trust'
import type { Task } from '@leastwise/swarm'
import { isBarredFromService, isImageOfService, parseImage } from '@leastwise/trust'
import {
  type AdmissionInputs,
  createWorkJudge,
  formatPinnedImage,
  importImagesModule,
  type RegistryLoginLookup,
} from './judge-work.ts'
import { formatReasons, toUntrustedTaskError } from './refusal.ts'
import { createSealedVolumeGuard } from './sealed-volumes.ts'
import { readTaskFieldsToVerify, type TaskFieldsToVerify } from './task-fields.ts'
import { createVerdictMemory } from './verdict-memory.ts'

/** A task that the operators have signed. */
export interface AdmittedTask {
  /**
   * Returns the name under which the task was signed, or null if the signature includes the task's service name.
   *
   * The manager can choose any service name that is not signed. So an unsigned service name alone must not let a task
   * share an operating system user with other tasks. Work without a zone never shares the user of sealed work.
   */
  readonly nameWithoutService: () => Promise<string | null>
  /** Whether the task's image may get the host name and the ports of the task's service. */
  readonly isImageOfService: () => Promise<boolean>
  /**
   * Call this function if the task gets volumes. `checkStart` then repeats the check.
   *
   * @throws ClusterError `TASK_UNTRUSTED` if another image with sealed secrets has used them.
   */
  readonly claimVolumes?: () => Promise<void>
  /** The verified image as `NAME@sha256:HEX`. Start exactly this reference. Null for a program or a function. */
  readonly image: string | null
  /** Whether the signers let managers read the output of this task, although it has sealed secrets. */
  readonly isOutputOpen?: boolean
  /**
   * Call this function just before the task starts. The signature is checked again if the start was delayed, for
   * example by the manager.
   *
   * @throws ClusterError `TASK_UNTRUSTED`
   */
  readonly checkStart: () => Promise<void>
  /**
   * Call this function before the running task gets new secret values. The expiry of the signed metadata alone does not
   * revoke the task.
   *
   * @throws ClusterError `TASK_UNTRUSTED` if the newest verified metadata does not allow the task.
   */
  readonly checkRenewal: () => Promise<void>
}

/**
 * Resolves if the operators have signed the task.
 *
 * @param signal - Aborts the task's requests to registries.
 * @throws ClusterError `TASK_UNTRUSTED` with the reasons, if the task is not signed.
 */
export type Admission = (task: Task, signal?: AbortSignal) => Promise<AdmittedTask>

/** How long an admission decision is valid. A task that starts later is checked again. */
const ADMISSION_VERDICT_TTL_MS = 1_000
/**
 * The timeout for resolving a tag at the registry. After the timeout, the node runs the image with the signed digest.
 */
const TAG_RESOLUTION_TIMEOUT_MS = 5_000

/**
 * Returns a function that waits for a refresh of the policy. That refresh always starts after the call. Concurrent
 * callers share one refresh.
 */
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

/**
 * Admits only the tasks that the node's operators have signed.
 *
 * @param dataDirectory - Where the worker remembers its verdicts, so that the copy of a service can restart with an
 * image that the worker has verified before.
 * @param certifiedZone - The zone in the node's certificate. It counts if the node's own options name no zone.
 */
export function createSignedTaskAdmission(
  policy: SignedPolicy,
  loginFor?: RegistryLoginLookup,
  dataDirectory?: string,
  certifiedZone?: string,
): Admission {
  const memory = dataDirectory === undefined ? undefined : createVerdictMemory(dataDirectory)
  const guardVolumes = dataDirectory === undefined ? undefined : createSealedVolumeGuard(dataDirectory)
  const refresh = createPolicyRefresher(policy)
  const { accessTo, fetchSignatures, judge, remember } = createWorkJudge(policy, loginFor, memory, certifiedZone)
  const zone = policy.zone ?? certifiedZone
  const isBarred = (name: string, { serviceName }: Task, { repository = null }: AdmissionInputs): boolean =>
    repository !== null && zone !== undefined && isBarredFromService(repository, name, serviceName, zone)

  /**
   * Fetches the signed metadata again, and the image signatures that are stored outside the metadata. If a server is
   * unreachable, the known data is kept.
   */
  const update = async ({ image }: TaskFieldsToVerify, facts: AdmissionInputs): Promise<void> => {
    await refresh()
    const known = facts.signatures
    if (image === undefined || known === undefined) return
    const fresh = await fetchSignatures(facts.repository ?? null, image, facts).catch(() => known)
    // The tag from the earlier lookup is kept. The tag pointed to the running image's digest when the task started, but
    // may point to another digest now.
    facts.signatures = fresh === null || known?.tag === undefined ? fresh : { ...fresh, tag: known.tag }
  }

  /** Throws unless the task is signed. */
  const requireSignature = async (work: TaskFieldsToVerify, facts: AdmissionInputs) => {
    const verdict = await judge(work, facts)
    if (verdict.allowed) return verdict
    throw toUntrustedTaskError(work, verdict.reasons, policy.failure())
  }

  /**
   * Pins an admitted image to a digest. The tag is resolved only after admission, so an unsigned image name causes no
   * request to the registry.
   */
  const pinImage = async (work: TaskFieldsToVerify, signed: string, facts: AdmissionInputs) => {
    const { image = '' } = work
    const { name = '', sha256: given } = parseImage(image) ?? {}
    const resolve = async (): Promise<string> => {
      const { resolveImage } = await importImagesModule()
      return (await resolveImage(image, { ...(await accessTo(image, facts)), timeoutMs: TAG_RESOLUTION_TIMEOUT_MS }))
        .sha256
    }
    // If the registry does not answer, the node uses the signed digest, which is safe to run. The container engine may
    // already have that image.
    const sha256 = given ?? facts.signatures?.sha256 ?? (await resolve().catch(() => signed))
    const pinned = { ...work, image: formatPinnedImage(image, sha256) }
    if (sha256 !== signed && !(await judge(pinned, facts)).allowed)
      throw toUntrustedTaskError(work, [{ code: 'TAG_MOVED', subject: `sha256:${sha256}` }], policy.failure())
    return { work: pinned, image: `${name}@sha256:${sha256}` }
  }

  /**
   * Whether a new start of this task would run an image with a different digest. `facts.signatures` is not used,
   * because those signatures belong to the digest of the running image.
   */
  const isReplaced = async (
    asked: TaskFieldsToVerify,
    running: string | null,
    { signatures: _, ...facts }: AdmissionInputs,
  ) => {
    const verdict = running === null ? null : await judge(asked, facts).catch(() => null)
    return verdict?.allowed === true && running?.endsWith(`@sha256:${verdict.sha256}`) === false
  }

  return async (task, signal) => {
    const asked = readTaskFieldsToVerify(task)
    await refresh()
    const copyOf = task.slot > 0 && asked.image !== undefined ? task.serviceName : null
    const facts: AdmissionInputs = {
      files: {},
      copyOf,
      fallback: copyFactsOf(task).fallback,
      ...(signal === undefined ? {} : { signal }),
    }
    const { sha256: digest, openOutput } = await requireSignature(asked, facts)
    const { work, image } = digest === null ? { work: asked, image: null } : await pinImage(asked, digest, facts)
    // A task whose output goes to the managers must get no value under a signature that keeps the output at the node.
    const checkOutput = (verdict: { readonly openOutput?: true }): void => {
      if (openOutput === true && verdict.openOutput !== true)
        throw new ClusterError('TASK_UNTRUSTED', 'the task is not signed with --open-output any more; restart it')
    }
    if (openOutput === true) checkOutput(await requireSignature(work, facts))
    const admittedAt = policy.now()
    let hasVolumes = false
    const claimVolumes = async (): Promise<void> => {
      hasVolumes = true
      if (guardVolumes === undefined || zone === undefined) return
      const { name } = await requireSignature(work, facts)
      const signed = { name, image: parseImage(image ?? '')?.name ?? '', command: work.command ?? [] }
      const claim = { zone, service: task.serviceName, work: signed, hasSealedSecrets: work.sealed !== undefined }
      await guardVolumes({ ...claim, repository: facts.repository ?? null })
    }
    return {
      image,
      claimVolumes,
      isOutputOpen: openOutput === true,
      nameWithoutService: async () => {
        const { service: _, ...alone } = work
        const verdict = await judge(alone, facts)
        if (verdict.allowed) return verdict.name
        const whole = await judge(work, facts)
        return whole.allowed && isBarred(whole.name, task, facts) ? whole.name : null
      },
      isImageOfService: async () => {
        const verdict = await judge(work, facts)
        const { repository = null } = facts
        if (repository === null || !verdict.allowed || image === null) return false
        if (isBarred(verdict.name, task, facts)) return false
        return isImageOfService(
          repository,
          { name: verdict.name, image, command: work.command ?? [] },
          task.serviceName,
        )
      },
      checkStart: async () => {
        if (Math.abs(policy.now() - admittedAt) > ADMISSION_VERDICT_TTL_MS) {
          await update(work, facts)
          facts.files = {}
          checkOutput(await requireSignature(work, facts))
        }
        if (hasVolumes) await claimVolumes()
        await remember(work, facts)
      },
      checkRenewal: async () => {
        await update(work, facts)
        // The known file digests are reused. The task still runs the files that it started with, even if a deployment
        // has replaced those files.
        const verdict = await judge(work, facts, { isRunning: true })
        if (verdict.allowed) {
          checkOutput(verdict)
          return
        }
        const remedy = (await isReplaced(asked, image, facts))
          ? 'its tag is now signed with another digest, so restart it'
          : `sign it again, or remove it: ${formatReasons(verdict.reasons, work)}`
        throw new ClusterError('TASK_UNTRUSTED', `the task is not signed any more, so it gets no new values; ${remedy}`)
      },
    }
  }
}
