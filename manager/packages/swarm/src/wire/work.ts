import { create } from '@bufbuild/protobuf'
import { SwarmError } from '../errors.ts'
import {
  type SecretReference,
  SecretSchema,
  TaskSchema,
  type Secret as WireSecret,
  type Task as WireTask,
} from '../gen/docker/swarmkit/v1/task_pb.ts'
import type { AssignedSecret, ContainerSpec, SecretFile, Task } from '../task.ts'
import { toWireDuration, wireDurationToMs } from './duration.ts'
import { taskStateCodec } from './enum-codecs.ts'
import { requireField, toSafeNumber, validateIdField, validateTextField } from './fields.ts'
import { findUnsupportedFields } from './unsupported.ts'

/** Encodes a secret with its value. */
export function encodeSecret({ id, name, labels, value }: AssignedSecret): WireSecret {
  return create(SecretSchema, { id, spec: { annotations: { name, labels: { ...labels } }, data: value } })
}

/** The protobuf field number in SwarmKit's SecretSpec that marks the secret's value as a template. */
const TEMPLATING_FIELD_NUMBER = 3

/** Decodes a secret. The returned value is a copy of the received bytes. */
export function decodeSecret(wire: WireSecret): AssignedSecret {
  const spec = requireField(wire.spec, 'manager', 'secret')
  // A secret whose value is a template is refused. A Docker engine fills in the placeholders, but this node would
  // deliver the placeholders unchanged.
  if (spec.$unknown?.some(({ no }) => no === TEMPLATING_FIELD_NUMBER) === true)
    throw new SwarmError(
      'MESSAGE_MALFORMED',
      'the secret is a template, which this node does not fill in; give its tasks a plain one',
    )
  return {
    id: validateIdField(wire.id, 'manager', 'secret id'),
    name: validateTextField(spec.annotations?.name ?? '', 'manager', 'secret name'),
    labels: { ...spec.annotations?.labels },
    value: spec.data.slice(),
  }
}

/** A bit that Go's file mode does not use. */
const MODE_GIVEN_BIT = 1 << 16

const encodeContainer = (container: ContainerSpec) => ({
  image: container.image,
  labels: { ...container.labels },
  command: [...container.command],
  args: [...container.args],
  hostname: container.hostname,
  env: [...container.env],
  dir: container.dir,
  user: container.user,
  stopGracePeriod: toWireDuration(container.stopGraceMs),
  secrets: container.secrets.map(({ secretId, secretName, target, uid, gid, mode, isModeGiven }) => ({
    secretId,
    secretName,
    target: {
      case: 'file' as const,
      value: { name: target, uid, gid, mode: isModeGiven === true ? mode | MODE_GIVEN_BIT : mode },
    },
  })),
})

/** Encodes a task. Like Docker's manager, it lists each network twice: as requested, and as attached. */
export function encodeTask(task: Task): WireTask {
  return create(TaskSchema, {
    id: task.id,
    nodeId: task.nodeId,
    serviceId: task.serviceId,
    slot: BigInt(task.slot),
    annotations: { name: task.id },
    serviceAnnotations: { name: task.serviceName },
    status: { state: taskStateCodec.encode(task.state) },
    desiredState: taskStateCodec.encode(task.desiredState),
    spec: {
      runtime: { case: 'container', value: encodeContainer(task.container) },
      networks: task.networks.map(({ id }) => ({ target: id })),
    },
    networks: task.networks.map(({ id, name, driver }) => ({
      network: { id, spec: { annotations: { name }, driverConfig: { name: driver } }, driverState: { name: driver } },
    })),
  })
}

/** The grace period of a task that does not set one, as in Docker. */
const DOCKER_STOP_GRACE_PERIOD_MS = 10_000

/** The permission bits: the only part of Go's file mode that this package uses. */
const PERMISSION_BITS = 0o7777

function decodeSecretReference(wire: SecretReference): readonly SecretFile[] {
  if (wire.target.case === undefined) return []
  const { name, uid, gid, mode } = wire.target.value
  return [
    {
      secretId: validateIdField(wire.secretId, 'manager', 'secret id'),
      secretName: validateTextField(wire.secretName, 'manager', 'secret name'),
      target: validateTextField(name, 'manager', 'secret target'),
      uid: validateTextField(uid, 'manager', 'user id'),
      gid: validateTextField(gid, 'manager', 'group id'),
      mode: mode & PERMISSION_BITS,
      ...((mode & MODE_GIVEN_BIT) === 0 ? {} : { isModeGiven: true }),
    },
  ]
}

/**
 * Reads a task.
 *
 * @throws {@link SwarmError} `MESSAGE_MALFORMED` when it describes no container, or a field is invalid.
 */
export function decodeTask(wire: WireTask): Task {
  const runtime = wire.spec?.runtime
  if (runtime?.case !== 'container')
    throw new SwarmError(
      'MESSAGE_MALFORMED',
      'the task has no container, and this node runs nothing else; keep it on stock engines',
    )
  const container = runtime.value
  const unsupported = findUnsupportedFields(container.$unknown, wire.spec?.$unknown)
  return {
    id: validateIdField(wire.id, 'manager', 'task id'),
    nodeId: validateTextField(wire.nodeId, 'manager', 'node id'),
    serviceId: validateTextField(wire.serviceId, 'manager', 'service id'),
    serviceName: validateTextField(wire.serviceAnnotations?.name ?? '', 'manager', 'service name'),
    slot: toSafeNumber(wire.slot, 'manager', 'slot'),
    state: taskStateCodec.decode(wire.status?.state ?? 0, 'manager'),
    desiredState: taskStateCodec.decode(wire.desiredState, 'manager'),
    container: {
      image: validateTextField(container.image, 'manager', 'image'),
      labels: { ...container.labels },
      command: [...container.command],
      args: [...container.args],
      hostname: validateTextField(container.hostname, 'manager', 'hostname'),
      env: [...container.env],
      dir: validateTextField(container.dir, 'manager', 'directory'),
      user: validateTextField(container.user, 'manager', 'user'),
      stopGraceMs:
        container.stopGracePeriod === undefined
          ? DOCKER_STOP_GRACE_PERIOD_MS
          : wireDurationToMs(container.stopGracePeriod, 'manager'),
      secrets: container.secrets.flatMap(decodeSecretReference),
      ...(unsupported.length === 0 ? {} : { unsupported }),
    },
    networks: wire.networks.flatMap(({ network }) =>
      network === undefined
        ? []
        : [
            {
              id: validateTextField(network.id, 'manager', 'network id'),
              name: validateTextField(network.spec?.annotations?.name ?? '', 'manager', 'network name'),
              driver: validateTextField(
                network.driverState?.name ?? network.spec?.driverConfig?.name ?? '',
                'manager',
                'network driver',
              ),
            },
          ],
    ),
  }
}
