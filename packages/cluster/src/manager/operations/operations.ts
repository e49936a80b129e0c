import { joinBundlesOf, listNodes, nodeOf, parseZone } from '@leastwise/identity'
import { listTokens, trustDigestOf } from '@leastwise/tokens'
import { systemDigest } from '@leastwise/tokens/node'
import {
  type CaAnswer,
  type IssuerAnswer,
  type NewTokenAnswer,
  NODE_STATES,
  type NodeAnswer,
  type TokenAnswer,
} from '../../contract/answers.ts'
import { text, wholeNumberOrNull } from '../../contract/fields.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { pinKey, unpins } from '../ca/issuing/pinned-key.ts'
import { rootExposedBy } from '../ca/root/exposed-root.ts'
import { findNode } from '../nodes/find-node.ts'
import { newToken } from '../nodes/tokens.ts'
import { evictionOrders } from '../state/eviction-commands.ts'
import { foundedCluster, rootOf } from '../state/founded-cluster.ts'
import { issuersIn } from '../state/parts/issuer-list.ts'
import type { Store } from '../state/store.ts'
import { warnNodesBelow } from '../state/withdraw-intermediates.ts'
import { answerList, placeInTime } from './lists.ts'
import { nodeAnswer, nodeStateOf } from './node-answer.ts'
import type { OperationContext } from './operation-context.ts'

function caOperations({
  store,
  keys,
  issuing,
  externalCa,
  rootSigner,
  own,
}: OperationContext): Record<string, Operation> {
  return {
    'ca/info': (): CaAnswer => {
      const state = store.state()
      const { clusterId, lifetimeMs, roots } = foundedCluster(state)
      const root = rootOf(state)
      const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
      return {
        clusterId,
        subject: root.subject.attributes
          .map(({ type, value }) => `${type === '2.5.4.3' ? 'CN' : type}=${value}`)
          .join(','),
        fingerprint: hex(systemDigest.sha256(root.der)),
        trustDigest: hex(trustDigestOf(new TextEncoder().encode(roots[0].certificate), systemDigest)),
        notBefore: root.notBefore,
        notAfter: root.notAfter,
        nodeCertificateLifetimeMs: lifetimeMs,
        autolock: keys.locked(),
        rootKey: roots[0].privateKey !== null ? 'log' : (rootSigner?.kind ?? 'elsewhere'),
        issueFrom: own === null ? 'root' : 'intermediate',
        externalCa:
          externalCa === null || roots[0].privateKey !== null
            ? null
            : { addresses: externalCa.urls, putOff: issuing.putOff() },
        certificate: roots[0].certificate,
      }
    },
    'ca/issuers': (): readonly IssuerAnswer[] =>
      issuersIn(store.state().issuers).map(({ managerId, issued, pending }) => ({
        manager: managerId,
        serial: issued.at(-1)?.serial ?? null,
        notAfter: issued.at(-1)?.notAfter ?? null,
        askedAt: pending?.at ?? null,
      })),
  }
}

function tokenOperations({ store, now }: OperationContext): Record<string, Operation> {
  const make = async (body: Readonly<Record<string, unknown>>, overlapMs: number | null): Promise<NewTokenAnswer> => {
    const role = text(body, 'role')
    if (role !== 'worker' && role !== 'manager') throw new ClusterError('USAGE', 'the role has to be worker or manager')
    const zone = body['zone'] === undefined ? null : parseZone(text(body, 'zone'))
    // A manager decides for every zone.
    if (zone !== null && role === 'manager')
      throw new ClusterError('USAGE', 'a zone is for workers; leave it out for a manager')
    const bundle = new TextEncoder().encode(joinBundlesOf(foundedCluster(store.state()), now())[0])
    const request = {
      role,
      ttlMs: wholeNumberOrNull(body, 'ttlMs'),
      maxUses: wholeNumberOrNull(body, 'maxUses'),
      overlapMs,
      ...(zone === null ? {} : { zone }),
    } as const
    const { order, answer } = newToken(bundle, request, now())
    const { managers } = await store.commit(() => [order])
    return { ...answer, managers: [...managers.values()].map(({ address }) => address) }
  }
  return {
    'token/create': async (request) => await make(request.body(), null),
    'token/rotate': async (request) => {
      const body = request.body()
      return await make(body, wholeNumberOrNull(body, 'overlapMs') ?? 0)
    },
    'token/ls': (): readonly TokenAnswer[] => listTokens(store.state().tokens, now()),
    'token/revoke': async (request) => {
      const id = text(request.body(), 'token')
      await store.commit(() => [{ part: 'tokens', command: { type: 'revoke', id, now: now() } }])
      return { id }
    },
  }
}

function nodeOperations(context: OperationContext): Record<string, Operation> {
  const { store, now, nodeId: self, identity, keys, presence, recheck, connectionsOf, engine } = context
  const find = (given: string): string => findNode(store.state(), given, { presence }).nodeId
  const stateOf = (nodeId: string): NodeAnswer['state'] => nodeStateOf(context, nodeId)
  return {
    'node/ls': (request) =>
      answerList(request, {
        items: listNodes(store.state().membership),
        keyOf: ({ admittedAt, nodeId }) => placeInTime(admittedAt, nodeId),
        answerOf: (node) => nodeAnswer(context, node),
        filters: {
          id: ({ nodeId }, value) => nodeId.startsWith(value),
          role: { values: ['manager', 'worker'], of: ({ role }) => role },
          state: { values: NODE_STATES, of: ({ nodeId }) => stateOf(nodeId) },
          zone: ({ zone }, value) => zone === value,
        },
      }),
    'node/renew': async (request) => {
      const id = find(text(request.body(), 'node'))
      if (id === self) {
        const unpinned = unpins(keys)
        await identity.renew('new')
        return { id, ...unpinned }
      }
      await store.commit(() => [
        { part: 'membership', command: { type: 'request-renewal', nodeId: parse(store, id), now: now() } },
      ])
      return { id }
    },
    'node/pin': async () => ({ id: self, key: await identity.change(async () => await pinKey(keys)) }),
    'node/rm': async (request) => {
      const id = find(text(request.body(), 'node'))
      if (id === self) throw new ClusterError('NODE_IS_THIS_MANAGER', 'a manager cannot remove itself; stop it instead')
      await warnNodesBelow(store, id, now())
      const open = connectionsOf(id)
      await store.commit((state) => [
        ...rootExposedBy(state, id, engine, now()),
        ...evictionOrders(state, id, 'removed by the operator', now()),
      ])
      // The membership watcher may have closed the connections already.
      const cutSessions = Math.max(open, recheck())
      await engine.expel(id, { snapshot: store.snapshot })
      return { id, cutSessions }
    },
  }
}

const parse = (store: Store, id: string) => {
  const node = nodeOf(store.state().membership, id)
  if (node === null) throw new ClusterError('NOT_FOUND', 'no node has this id; look at the list of nodes')
  return node.nodeId
}

export function clusterOperations(context: OperationContext): Record<string, Operation> {
  return {
    ...caOperations(context),
    ...tokenOperations(context),
    ...nodeOperations(context),
  }
}
