import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import type { ContainerSpec, SecretFile, Task } from 'leastwise/swarm'
import { createTrust } from 'leastwise/trust'
import { createPublisher, directorySource, type PublisherOptions, systemTrust } from 'leastwise/trust/node'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createSignedTaskAdmission } from '../../../packages/agent/src/trust/admission.ts'
import type { RegistryLoginLookup } from '../../../packages/agent/src/trust/judge-work.ts'
import { toPublicError } from '../../../packages/contract/src/errors.ts'

/** Creates a publisher, and the admission of a worker that trusts it. `time.laterMs` moves the worker's clock. */
export async function openSignedWork(loginFor?: RegistryLoginLookup, more: Partial<PublisherOptions> = {}) {
  const directory = join(tempDir(), 'trust')
  const publisher = await createPublisher({ directory, wrapper: clearWrapper, ...more })
  const source = directorySource(join(directory, 'public'))
  const [time, start] = [{ laterMs: 0 }, Date.now()]
  const now = (): number => start + time.laterMs
  const root = readFileSync(join(directory, 'public/root.json'))
  const trust = await createTrust(root, { ...systemTrust({ file: join(tempDir(), 'seen'), source }), now })
  const refresh = async (): Promise<void> => {
    await trust.refresh().catch(() => undefined)
  }
  const policy = {
    now,
    refresh,
    addSource: refresh,
    repository: trust.repository,
    failure: () => '',
    follow: () => undefined,
  }
  const admission = createSignedTaskAdmission({ ...policy, admitsManager: () => false }, loginFor)
  /** Returns the admission of a worker that has just started with this data directory. */
  const admissionIn = (dataDirectory: string) =>
    createSignedTaskAdmission({ ...policy, admitsManager: () => false }, loginFor, dataDirectory)
  /** Returns `admitted`, the verified image, or the message of the refusal. */
  const outcome = async (task: Task): Promise<string> =>
    await admission(task).then(
      ({ image }) => image ?? 'admitted',
      (error: unknown) => toPublicError(error).message,
    )
  return { directory, publisher, admission, admissionIn, outcome, time }
}

export const secretFile = (secretName: string, target: string, more: Partial<SecretFile> = {}): SecretFile => ({
  secretId: `id-${secretName}`,
  secretName,
  target,
  uid: '',
  gid: '',
  mode: 0o400,
  ...more,
})

/** A task as a manager sends it. */
export const wireTask = (container: Partial<ContainerSpec>, more: Partial<Task> = {}): Task => ({
  id: 'task',
  nodeId: 'node',
  serviceId: '',
  serviceName: '',
  slot: 0,
  state: 'assigned',
  desiredState: 'running',
  networks: [],
  container: {
    image: '',
    labels: {},
    command: [],
    args: [],
    hostname: '',
    env: [],
    dir: '',
    user: '',
    stopGraceMs: 10_000,
    secrets: [],
    ...container,
  },
  ...more,
})
