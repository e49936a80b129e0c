// Plans the start of a program at level `namespace`. One tmpfs holds the program's home and its temporary directories.
// That tmpfs ends with the namespace, so nobody has to remove its files.
//
// A program with the worker's user and the option `share` gets the closed view. Any other gets the open view.

import { join, resolve } from 'node:path'
import { unavailable } from '@leastwise/secrets/node/system-error.ts'
import { closedView } from './closed-view.ts'
import { CLOSED_HOME } from './closed-view-script.ts'
import type { IsolationCapabilities, IsolationProgram } from './isolation-capabilities.ts'
import { type IsolationPlan, type IsolationRequest, withSecretsVariable } from './isolation-request.ts'
import { carried, launchScript } from './isolation-script.ts'
import { chooseOpenHome, openView } from './open-view.ts'
import { isWithin } from './paths.ts'
import { programPrelude } from './program-prelude.ts'
import { checkEnterable, checkUncovered, checkUncoveredCommand } from './reachable-paths.ts'
import { findTemporaryDirectory, listPrivateDirectories, listSharedDirectories } from './temporary-directories.ts'
import type { View, ViewRequest } from './view.ts'

/** The path at which Docker Swarm shows a task its secrets. Level `namespace` uses the same path if it can. */
const RUN_SECRETS = '/run/secrets'

/** What differs between the two views. */
interface Layout {
  readonly home: string
  /** The directory that the program enters. Without one, it starts in its home or in `/`. */
  readonly cwd: string | undefined
  readonly canUseRunSecrets: boolean
  readonly createView: (request: ViewRequest) => View
}

/** Returns the directory that a program enters in the open view, and refuses one that it could not reach. */
function chooseOpenCwd(cwd: string, { user }: IsolationRequest, covered: readonly string[]): string {
  const temporaryDirectory = findTemporaryDirectory(cwd)
  if (temporaryDirectory !== undefined) return temporaryDirectory
  checkUncovered('cwd', cwd, covered)
  return user === undefined ? cwd : checkEnterable(cwd, user)
}

function openLayout(capabilities: IsolationCapabilities, request: IsolationRequest): Layout {
  const share = (request.share ?? []).map((path) => resolve(path))
  const covered = listPrivateDirectories(listSharedDirectories(share))
  const cwd = request.cwd === undefined ? undefined : chooseOpenCwd(request.cwd, request, covered)
  for (const path of share) checkUncovered('share', path, covered)
  checkUncoveredCommand(request, cwd ?? '/', covered)
  const home = chooseOpenHome(request.deliveryRoot, covered)
  const user = request.user ?? { uid: process.geteuid?.() ?? 0, gid: process.getegid?.() ?? 0 }
  const createView = (paths: ViewRequest): View => openView(paths, { user, home, covered })
  return { home, cwd, canUseRunSecrets: capabilities.runSecrets, createView }
}

function closedLayout(capabilities: IsolationCapabilities, { cwd, share = [] }: IsolationRequest): Layout {
  const temporaryDirectory = cwd === undefined ? undefined : findTemporaryDirectory(cwd)
  // The view shares `cwd` with the machine, unless that is one of the program's own directories.
  const shared = cwd === undefined || temporaryDirectory !== undefined ? share : [...share, cwd]
  return {
    home: CLOSED_HOME,
    cwd: temporaryDirectory ?? cwd,
    // The secrets stay out of the program's `/dev/shm`. The view can create their mount point, unless it shares `/run`.
    canUseRunSecrets: capabilities.runSecrets || !isWithin(RUN_SECRETS, shared),
    createView: (paths) => closedView(paths, share, shared),
  }
}

/**
 * Plans a chain of programs, of which each starts the next. `setpriv` ties the chain to the worker's life, `unshare`
 * creates the namespaces, and a shell mounts the view. A second `setpriv` drops the privileges. A last shell restores
 * the task's variables, which `carried` has renamed so that they cannot affect the earlier steps.
 *
 * @throws RangeError if a program in the open view could not reach its command, `cwd` or `share`.
 */
export function planNamespace(
  capabilities: IsolationCapabilities,
  request: IsolationRequest,
  isEphemeral: boolean,
): IsolationPlan {
  const program = (name: IsolationProgram): string => {
    const path = capabilities.programs[name]
    if (path === null)
      throw unavailable(`the program ${name} is missing; install util-linux or choose a weaker isolation level`)
    return path
  }
  const { deliveryRoot, taskId, command, user, hide = [] } = request
  const isClosed = user === undefined && request.share !== undefined
  const layout = isClosed ? closedLayout(capabilities, request) : openLayout(capabilities, request)
  const source = join(deliveryRoot, taskId)
  const place = layout.canUseRunSecrets ? RUN_SECRETS : source
  const view = layout.createView({ mount: program('mount'), deliveryRoot, source, place, command, hide })
  const env = carried({ HOME: layout.home, ...withSecretsVariable(request, place) })
  const prelude = programPrelude(layout.cwd ?? (isEphemeral ? layout.home : '/'), isEphemeral)
  const namespaceOptions = ['--mount', '--propagation', 'private', '--ipc', '--pid', '--fork', '--kill-child']
  // Without root, a user namespace provides the right to mount. The task keeps its uid in that namespace.
  const userNamespaceOptions = user === undefined ? ['--user', '--map-current-user', '--keep-caps'] : []
  const dropPrivileges =
    user === undefined ? ['--ambient-caps=-all'] : [`--reuid=${user.uid}`, `--regid=${user.gid}`, '--clear-groups']
  const procOption = view.mountsProc ? [] : ['--mount-proc']
  const lastScript = prelude.text + launchScript(Object.keys(env).length)
  return {
    level: 'namespace',
    // The first process dies with the worker, and everything in the namespace dies with it. So a killed worker leaves
    // no unsupervised task behind.
    command: program('setpriv'),
    args: [
      ...['--pdeathsig', 'KILL', program('unshare'), ...userNamespaceOptions, ...namespaceOptions, ...procOption],
      ...[program('sh'), '-c', view.text, 'sh', ...view.args],
      // Drop all capabilities for good, so that the task cannot undo a mount, even if it runs as uid 0.
      ...[program('setpriv'), ...dropPrivileges, '--inh-caps=-all', '--bounding-set=-all', '--no-new-privs'],
      ...[program('sh'), '-c', lastScript, 'sh', ...prelude.args, command, ...request.args],
    ],
    env,
    cwd: '/',
    secretsDirectory: place,
  }
}
