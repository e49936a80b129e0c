import { parseZone } from '@leastwise/identity'
import {
  inspectSecret,
  listSecrets,
  MAX_KEPT_VALUES,
  reachOf,
  type SecretCatalogueCommand,
  type SecretDetails,
  type SecretVersion,
  secretByName,
  secretVersions,
} from '@leastwise/secrets'
import { createId } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import type { SecretAnswer } from '../../contract/answers.ts'
import { text, wholeNumberOrNull } from '../../contract/fields.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { versionHolders } from '../secrets/secret-holders.ts'
import { checkOwnValue } from '../secrets/sources/sourced-secrets.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { answerList } from './lists.ts'
import type { OperationContext } from './operation-context.ts'

const secretAnswer = (secret: SecretDetails): SecretAnswer => {
  const { id, name, labels, createdAt, updatedAt, valueVersion, sizeBytes, users } = secret
  const facts = { id, name, labels, createdAt, updatedAt, valueVersion, sizeBytes }
  return { ...facts, users: users.map(({ taskId }) => taskId), ...reachOf(secret) }
}

export function findSecret(state: ClusterState, given: string, target?: string): SecretDetails {
  const found = inspectSecret(state.secrets, given) ?? secretByName(state.secrets, given)
  const wanted =
    target === undefined ? 'there is no secret with this name or id' : `there is no secret for the file ${target}`
  if (found === null) throw new ClusterError('NOT_FOUND', `${wanted}; look at the list of secrets`)
  return found
}

function parseLabels(json: string | null): Record<string, string> {
  try {
    const labels: unknown = JSON.parse(json ?? '{}')
    if (
      typeof labels === 'object' &&
      labels !== null &&
      !Array.isArray(labels) &&
      Object.values(labels).every((value) => typeof value === 'string')
    ) {
      return labels as Record<string, string>
    }
  } catch {
    // Falls through to the refusal below.
  }
  throw new ClusterError('USAGE', 'labels are texts by name')
}

/** A whole number among the parameters of a request; null when it is left out. */
function numberIn(query: URLSearchParams, name: string): number | null {
  const given = query.get(name)
  return given === null ? null : wholeNumberOrNull({ [name]: /^\d{1,15}$/.test(given) ? Number(given) : given }, name)
}

type ValueCommand = SecretCatalogueCommand & { readonly type: 'retire' | 'rollback' | 'update' }

export function secretOperations({
  store,
  eraser,
  conditions,
  now,
  outside,
}: OperationContext): Record<string, Operation> {
  /** Applies a command, and returns the secret as it is afterwards. */
  const change = async (given: string, commandFor: (id: string) => ValueCommand): Promise<SecretAnswer> => {
    let id = ''
    const state = await store.commit((current) => {
      const secret = findSecret(current, given)
      id = secret.id
      const command = commandFor(id)
      if (command.type !== 'retire') checkOwnValue(secret)
      return [{ part: 'secrets', command }]
    })
    return secretAnswer(findSecret(state, id))
  }
  return {
    'secret/create': async ({ query, bytes }) => {
      const id = createId(systemRandom)
      const labels = parseLabels(query.get('labels'))
      const name = query.get('name') ?? ''
      const zones = query.get('zone')?.split(',').map(parseZone)
      const services = query.get('service')?.split(',')
      const given = reachOf({ zones, services })
      let reach = given
      const replaces = query.get('replace') === 'true'
      const from = query.get('from')
      if (from !== null && bytes.length > 0)
        throw new ClusterError('USAGE', 'a secret has a value or a source; leave one of them out')
      const taken = await outside.takeForSecret(from, labels)
      const content = taken.values[0] ?? { value: bytes, labels }
      const made = store.commit(({ secrets }) => {
        const before = replaces ? secretByName(secrets, name) : null
        // A limit that is left out stays: a new value must not reach more tasks than the old one by mistake.
        reach = { ...reachOf(before ?? {}), ...given }
        return [
          ...(before === null ? [] : [{ part: 'secrets', command: { type: 'remove', id: before.id } } as const]),
          {
            part: 'secrets',
            command: { type: 'create', id, name, value: content.value, labels: content.labels, ...reach, now: now() },
          },
        ]
      })
      await taken.settle(made)
      bytes.fill(0)
      const answer = secretAnswer(findSecret(store.state(), id))
      if (replaces) await eraser.eraseSoon()
      return Object.keys(reach).length > Object.keys(given).length ? { ...answer, keptLimits: true } : answer
    },
    'secret/update': async ({ query, bytes }) => {
      const given = text({ secret: query.get('secret') }, 'secret')
      const [keep, expiresInMs] = [numberIn(query, 'keep'), numberIn(query, 'expiresInMs')]
      if (keep !== null && keep > MAX_KEPT_VALUES)
        throw new ClusterError('USAGE', `a secret keeps at most ${MAX_KEPT_VALUES} former values`)
      try {
        const secret = await change(given, (id) => ({
          ...{ type: 'update', id, value: bytes, now: now() },
          ...(keep === null ? {} : { keep }),
          ...(expiresInMs === null ? {} : { expiresAt: now() + expiresInMs }),
        }))
        // Other updates also drop an old value, but do not wait until it is erased from the log.
        if (keep !== null) await eraser.eraseSoon()
        return secret
      } finally {
        bytes.fill(0)
      }
    },
    'secret/rollback': async (request) => {
      const body = request.body()
      const to = wholeNumberOrNull(body, 'to')
      return await change(text(body, 'secret'), (id) => ({
        ...{ type: 'rollback', id, now: now() },
        ...(to === null ? {} : { to }),
      }))
    },
    'secret/retire': async (request) => {
      const body = request.body()
      const valueVersion = wholeNumberOrNull(body, 'version')
      if (valueVersion === null) throw new ClusterError('USAGE', 'the request lacks version')
      const secret = await change(text(body, 'secret'), (id) => ({ type: 'retire', id, valueVersion, now: now() }))
      await eraser.erase()
      return secret
    },
    'secret/versions': (request): readonly SecretVersion[] => {
      const { secrets } = store.state()
      return secretVersions(secrets, findSecret(store.state(), text(request.body(), 'secret')).id)
    },
    'secret/ls': (request) => {
      const state = store.state()
      return answerList(request, {
        items: listSecrets(state.secrets),
        keyOf: ({ name }) => name,
        answerOf: ({ id }) => secretAnswer(findSecret(state, id)),
        filters: {
          id: ({ id }, value) => id.startsWith(value),
          label: ({ labels }, value) => {
            const [key = ''] = value.split('=', 1)
            return Object.hasOwn(labels, key) && (key === value || labels[key] === value.slice(key.length + 1))
          },
          name: ({ name }, value) => name.includes(value),
          service: ({ services }, value) => services?.includes(value) === true,
          zone: ({ zones }, value) => zones?.includes(value) === true,
        },
      })
    },
    'secret/inspect': (request) => {
      const [state, body] = [store.state(), request.body()]
      const secret = findSecret(state, text(body, 'secret'))
      const answer = secretAnswer(secret)
      if (body['versions'] !== true) return answer
      return { ...answer, versions: versionHolders(state, secret.id), conditions: conditions.ofSecret(secret) }
    },
    'secret/rm': async (request) => {
      const given = text(request.body(), 'secret')
      let id = ''
      await store.commit((state) => {
        id = findSecret(state, given).id
        return [{ part: 'secrets', command: { type: 'remove', id } }]
      })
      await eraser.eraseSoon()
      return { id }
    },
  }
}
