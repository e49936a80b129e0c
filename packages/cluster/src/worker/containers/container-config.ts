import { basename } from 'node:path'
import { SECRETS_DIR_VARIABLE } from '@leastwise/secrets/node'
import type { Task } from '@leastwise/swarm'
import { secretInVariableError } from '../../contract/container-task.ts'
import { ENV_LABEL, HANDLER_LABEL, SIGNAL_LABEL, SPEC_LABEL } from '../../contract/labels.ts'
import { ClusterError } from '../../errors.ts'
import type { ContainerSettings } from './container-options.ts'
import type { PulledImage } from './pull-image.ts'

const SECRETS_DIRECTORY = '/run/secrets'

/** The labels by which workers find their containers. No label of a task reaches the engine. */
export const OWNER_LABELS = {
  node: 'leastwise.node',
  /** One run of a worker, from its start to its end. */
  run: 'leastwise.run',
  /** The worker's directory of secret files. */
  root: 'leastwise.root',
  /** The number of the file system in which the worker sees the parent of that directory. */
  device: 'leastwise.device',
  /** The kernel's id of this start of the machine. */
  boot: 'leastwise.boot',
  task: 'leastwise.task',
} as const

export type ContainerOwner = Readonly<Record<Exclude<keyof typeof OWNER_LABELS, 'task'>, string>>

/** These programs have to be the first process of a container, or do the work of one. */
const INIT_PROGRAM_PATTERN = /^(?:catatonit|dumb-init|init|s6-.+|systemd|tini(?:-static)?)$/

export const containerNameOf = (taskId: string, run: string): string => `leastwise-${taskId}-${run}`

/** @throws ClusterError `TASK_INVALID` if the task asks for something that a container does not get. */
export function validateContainerTask({ container, networks }: Task): void {
  const { labels, user, dir, hostname, unsupported = [] } = container
  if (labels[ENV_LABEL] !== undefined) throw secretInVariableError()
  const asked = Object.entries({
    spec: labels[SPEC_LABEL] !== undefined,
    handler: labels[HANDLER_LABEL] !== undefined,
    user: user !== '',
    dir: dir !== '',
    hostname: hostname !== '',
    networks: networks.length > 0,
  }).flatMap(([name, isSet]) => (isSet ? [name] : []))
  if (asked.length + unsupported.length > 0)
    throw new ClusterError(
      'TASK_INVALID',
      `this worker runs no container with ${[...asked, ...unsupported].join(', ')}; leave that out`,
    )
}

interface ContainerConfigInputs {
  readonly image: PulledImage
  /** The task's directory of secret files on this machine. */
  readonly directory: string
  readonly owner: ContainerOwner
  readonly settings: Pick<ContainerSettings, 'network' | 'ports'>
}

/** Returns the body of the request that creates a task's container. */
export function toContainerConfig({ id, container, serviceName }: Task, facts: ContainerConfigInputs): object {
  const { image, directory, owner, settings } = facts
  // Signatures cover the words as one list. So a manager must gain nothing by moving them between the two fields.
  const words = [...container.command, ...container.args]
  const ports = settings.ports.filter(({ service }) => service === serviceName)
  const own = {
    LEASTWISE_TASK_ID: id,
    LEASTWISE_NODE_ID: owner.node,
    [SECRETS_DIR_VARIABLE]: `${SECRETS_DIRECTORY}/..data`,
  }
  const hasOwnInit = INIT_PROGRAM_PATTERN.test(basename(image.entryPoint ?? words[0] ?? image.command ?? ''))
  return {
    Image: image.reference,
    ...(words.length === 0 ? {} : { Cmd: words }),
    Env: [
      ...container.env.filter((variable) => !Object.hasOwn(own, variable.split('=', 1)[0] ?? '')),
      ...Object.entries(own).map(([name, value]) => `${name}=${value}`),
    ],
    Labels: {
      [OWNER_LABELS.node]: owner.node,
      [OWNER_LABELS.run]: owner.run,
      [OWNER_LABELS.root]: owner.root,
      [OWNER_LABELS.device]: owner.device,
      [OWNER_LABELS.boot]: owner.boot,
      [OWNER_LABELS.task]: id,
    },
    AttachStdout: true,
    AttachStderr: true,
    // The engine would write the output of a health check to its disk.
    Healthcheck: { Test: ['NONE'] },
    ExposedPorts: Object.fromEntries(ports.map(({ containerPort }) => [containerPort, {}])),
    HostConfig: {
      // Unlike `Binds`, this fails if the engine does not see the directory.
      Mounts: [{ Type: 'bind', Source: directory, Target: SECRETS_DIRECTORY, ReadOnly: true }],
      // Output and core dumps may hold secrets, so neither reaches the engine's disk.
      LogConfig: { Type: 'none' },
      Ulimits: [{ Name: 'core', Soft: 0, Hard: 0 }],
      // After its own restart, an engine would remove the container and leave its anonymous volumes.
      AutoRemove: false,
      // Under an init, SIGTERM ends a program without a handler. A signal for new secrets would end it, too.
      Init: !hasOwnInit && container.labels[SIGNAL_LABEL] === undefined,
      SecurityOpt: ['no-new-privileges'],
      CapDrop: ['MKNOD', 'NET_RAW'],
      IpcMode: 'private',
      NetworkMode: settings.network,
      PortBindings: Object.fromEntries(
        ports.map(({ containerPort }) => [
          containerPort,
          ports
            .filter((port) => port.containerPort === containerPort)
            .map(({ hostIp, hostPort }) => ({ HostIp: hostIp, HostPort: hostPort })),
        ]),
      ),
    },
  }
}
