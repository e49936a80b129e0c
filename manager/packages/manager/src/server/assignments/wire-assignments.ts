import {
  COPY_FACTS_LABEL,
  DEFAULT_STOP_GRACE_MS,
  ENV_TEMPLATES_LABEL,
  EXPIRY_LABEL,
  HANDLER_LABEL,
  IDENTITY_LABEL,
  RESTRICTIONS_LABEL,
  SEALED_LABEL,
  SECRET_SIGNAL_LABEL,
  SPEC_LABEL,
  TEMPLATES_LABEL,
  TIMEOUT_LABEL,
  VERSION_LABEL,
} from '@leastwise/contract'
import { filesOf } from '@leastwise/contract/secrets/templates/template.ts'
import type { Reach } from '@leastwise/secrets/catalogue/reach.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import type { AssignedItem, Task } from '@leastwise/swarm'
import type { TaskRecord } from '../../state/parts/tasks/task-list.ts'
import type { SecretToSend } from './reader-assignments.ts'

const isTemplateWithoutSecrets = ([, template]: readonly [string, Template]): boolean => filesOf(template).length === 0

/** Converts a task's record to the form that its node receives. Fields that Docker lacks are sent as labels. */
export function toWireTask(task: TaskRecord, reaches: readonly Reach[], keyId: string): Task {
  const { id, nodeId, command, spec, service = '', secrets, secretSignal, state, templates, env = {} } = task
  const variables = Object.entries(env)
  const sealed = secrets.flatMap(({ isSealed, target }) => (isSealed === true ? target : []))
  const withSecrets = variables.filter((one) => !isTemplateWithoutSecrets(one))
  return {
    id,
    nodeId,
    serviceId: '',
    serviceName: service,
    slot: task.slot ?? 0,
    container: {
      image: [task.image ?? '', task.imageDigest ?? []].flat().join('@'),
      labels: {
        ...(spec === undefined ? {} : { [SPEC_LABEL]: spec }),
        ...(task.handler === undefined ? {} : { [HANDLER_LABEL]: task.handler }),
        ...(task.copyFacts === undefined ? {} : { [COPY_FACTS_LABEL]: JSON.stringify(task.copyFacts) }),
        ...(task.timeoutMs === undefined ? {} : { [TIMEOUT_LABEL]: String(task.timeoutMs) }),
        ...(task.identity === undefined
          ? {}
          : { [IDENTITY_LABEL]: JSON.stringify({ identity: task.identity, keyId }) }),
        ...(reaches.length === 0 ? {} : { [RESTRICTIONS_LABEL]: JSON.stringify(reaches) }),
        ...(sealed.length === 0 ? {} : { [SEALED_LABEL]: JSON.stringify(sealed) }),
        ...(secretSignal === undefined ? {} : { [SECRET_SIGNAL_LABEL]: secretSignal }),
        ...(templates === undefined ? {} : { [TEMPLATES_LABEL]: JSON.stringify(templates) }),
        ...(withSecrets.length === 0 ? {} : { [ENV_TEMPLATES_LABEL]: JSON.stringify(Object.fromEntries(withSecrets)) }),
      },
      command,
      args: [],
      hostname: '',
      env: variables.filter(isTemplateWithoutSecrets).map(([name, value]) => `${name}=${value.map(String).join('')}`),
      dir: '',
      user: '',
      stopGraceMs: task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS,
      secrets: secrets.map(({ secretId, name, target, uid, gid, mode, isModeGiven }) => ({
        secretId,
        secretName: name,
        target,
        uid: uid === null ? '' : String(uid),
        gid: gid === null ? '' : String(gid),
        mode,
        ...(isModeGiven === true ? { isModeGiven } : {}),
      })),
    },
    state,
    desiredState: task.isUnwanted === true ? 'shutdown' : task.isPreparation === true ? 'ready' : 'running',
    networks: [],
  }
}

/** Converts a secret to the form that a node receives. The result contains a copy of the value. */
export const toWireSecret = ({
  id,
  name,
  value,
  valueVersion = 1,
  isSealed,
  expiresAt,
}: SecretToSend): AssignedItem => ({
  kind: 'secret',
  secret: {
    id,
    name,
    labels: {
      [VERSION_LABEL]: String(valueVersion),
      ...(isSealed === true ? { [SEALED_LABEL]: '' } : {}),
      ...(expiresAt === undefined ? {} : { [EXPIRY_LABEL]: String(expiresAt) }),
    },
    value: value.expose((bytes) => Uint8Array.from(bytes)),
  },
})
