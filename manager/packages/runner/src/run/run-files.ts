import {
  buildEnvironment,
  createDeletedFileWatcher,
  type JoinedNode,
  openTaskSecrets,
  rewriteSecretPaths,
  trackTask,
} from '@leastwise/agent'
import type { OpenGrantedFiles } from '@leastwise/agent/shared-files'
import { awaitUnlessAborted, joinSignals } from '@leastwise/base'
import { systemClock as clock } from '@leastwise/base/node/clock.ts'
import type { AnnounceNodeEvent } from '@leastwise/contract'
import { filesOf } from '@leastwise/contract/secrets/templates/template.ts'
import { currentFilesIn, SECRETS_DIR_VARIABLE } from '@leastwise/worker/isolation/isolation-request.ts'
import { WORKLOAD_SOCKET_VARIABLE, workloadSocketUrl } from '../identity/socket-address.ts'
import type { RunningProgram } from '../programs/process/start-program.ts'
import { openBundleFile } from './bundle-file.ts'
import type { RunDirectory } from './run-directory.ts'
import type { RunPlan } from './run-plan.ts'
import { openServiceFiles } from './service-files.ts'

/** The files and the socket of a program. They are kept up to date until the disposal. */
export interface RunFiles extends AsyncDisposable {
  /** The variables to add to the program's environment. */
  readonly env: Readonly<Record<string, string>>
  /** From this call on, the program gets its signal for new values. */
  readonly started: (program: RunningProgram) => void
}

interface RunFilesOptions {
  readonly openFiles: OpenGrantedFiles
  readonly identities: JoinedNode['identities']
  readonly directory: RunDirectory
  readonly announce: AnnounceNodeEvent
  /** Called when a secret or the identity is no longer granted. */
  readonly onRevoked: (error: unknown) => void
  readonly signal: AbortSignal
}

/** Gets all values, and then writes all files at once. The code for the files of tasks does the work. */
export async function openRunFiles(plan: RunPlan, options: RunFilesOptions): Promise<RunFiles> {
  const { announce, directory, onRevoked } = options
  const { files, graceMs, templates, variables } = plan
  const [{ taskId }, { mount, path }] = [files, directory]
  const over = joinSignals(options.signal)
  const { signal } = over
  const openService = async (name: string) => ({
    ...(await openServiceFiles(await options.identities.identity(name), plan.identityFiles, clock)),
    openSocket: (await import('../identity/workload-socket.ts')).openWorkloadSocket,
  })
  const [granted, service, bundle] = await Promise.all([
    options.openFiles(plan.secretNames, signal),
    plan.service === undefined ? null : awaitUnlessAborted(openService(plan.service), signal),
    plan.bundleId === null ? null : awaitUnlessAborted(openBundleFile(options.identities, plan.bundleId), signal),
  ])
  const sources = [granted, service, bundle].filter((source) => source !== null)
  const sourceOf = (id: string) => sources.find((source) => source.versions().has(id)) ?? granted
  const secrets = await openTaskSecrets({
    mount,
    plan: files,
    templates,
    variables,
    reader: { read: async (id, given) => await sourceOf(id).reader.read(id, given) },
    versions: () => new Map(sources.flatMap((source) => [...source.versions()])),
    signal,
  })
  // Only a path that the user has typed is rewritten, and never the value of a secret.
  const typed = new Map([...variables].filter(([, template]) => filesOf(template).length === 0))
  const env = {
    ...(service === null ? {} : { [WORKLOAD_SOCKET_VARIABLE]: workloadSocketUrl(path) }),
    ...buildEnvironment([], variables, secrets.valueOf),
    ...rewriteSecretPaths(path, buildEnvironment([], typed, secrets.valueOf)),
    [SECRETS_DIR_VARIABLE]: currentFilesIn(path),
  }
  let closeSocket: (() => void) | undefined
  const place = async (): Promise<boolean> => {
    await directory.restore()
    const placed = await secrets.place()
    closeSocket?.()
    closeSocket = service?.openSocket(placed, plan.identityAccess, service.source)
    return true
  }
  await place()

  const { reporter } = granted
  const versions = secrets.versions()
  const inVariables = [...variables.values()].flatMap(filesOf)
  reporter.fixed(taskId, new Map(inVariables.flatMap((name) => [...secrets.versions(name)])))
  const renewed = (): void => undefined
  const tracked = trackTask({ taskId, secrets, signal: plan.secretSignal, graceMs, renewed, reporter, announce, clock })
  signal.addEventListener('abort', tracked.end)
  for (const source of sources)
    source.follow(tracked.renew, signal).catch((error: unknown) => {
      if (!signal.aborted) onRevoked(error)
    })
  // A value may have changed while the files were written.
  tracked.renew()
  const list = async () => {
    const present = await mount.list()
    if (present.includes(taskId)) directory.restoreLinks?.()
    return present
  }
  const watcher = createDeletedFileWatcher({ list }, announce, clock)
  watcher.add(taskId, place)
  return {
    env,
    started: (program) => tracked.started(program, { level: 'directory', versions }),
    [Symbol.asyncDispose]: async () => {
      over.abort()
      tracked.end()
      await watcher.close()
      closeSocket?.()
      secrets.end()
    },
  }
}
