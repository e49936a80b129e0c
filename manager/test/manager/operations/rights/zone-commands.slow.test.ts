import type { OperatorRights } from '@leastwise/contract'
import { describe, expect, it } from 'vitest'
import { limitCaller } from '../../../../packages/manager/src/operations/rights/limit-caller.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import {
  createSecret,
  idOf,
  keepGrants,
  NODES,
  type NodeName,
  now,
  referTo,
  setService,
  to,
  tokenTerms,
  twoZones,
} from './two-zones.ts'

type Commit = ClusterCommand | readonly ClusterCommand[]

/** Returns the check inside a commit. The check of the request, which comes first in a manager, is left out. */
const checkOf =
  (commit: Commit, rights: OperatorRights = { zone: 'own' }, state: ClusterState = twoZones) =>
  (): void =>
    limitCaller({ by: { kind: 'program' } }, rights, () => state).judge?.(state, [commit].flat())

const value = Uint8Array.of(2)
const ownNode = { nodeId: NODES.own }
const newSecret = createSecret('new', ['own'])

const removeSecret = (name: string) => to('secrets', { type: 'remove', id: idOf(name) })
const grantToTask = (node: NodeName, ...secrets: readonly string[]) =>
  to('secrets', { type: 'grant', taskId: 'new', nodeId: NODES[node], references: referTo(secrets) })
const seal = (name: string) => to('sealed', { type: 'secret-sealed', secretId: idOf(name) })
const grant = (name: string, grantee: { readonly zone: string } | { readonly nodeId: string }) =>
  to('grants', { type: 'secret-granted', secretId: idOf(name), to: grantee })
const receipt = (secret: string, node: NodeName) => ({
  secretId: idOf(secret),
  secret,
  version: 1,
  nodeId: NODES[node],
})
const note = (secret: string, node: NodeName) =>
  to('receipts', { type: 'note', receipt: { ...receipt(secret, node), at: now, state: 'granted' } })
const run = (node: NodeName, ...secrets: readonly string[]) =>
  to('tasks', { type: 'run', id: 'new', nodeId: NODES[node], command: ['true'], secrets: referTo(secrets), now })
const removeTask = (id: string) => to('tasks', { type: 'remove', id })
const removeService = (name: string) => to('services', { type: 'service-removed', name })
const forgetVolume = (service: string, node: NodeName) =>
  to('volumes', { type: 'volume-forgotten', service, nodeId: NODES[node] })
const checkRestore = (subject: string) => to('restoreChecks', { type: 'restore-checked', subject, at: now })
const grantIdentity = (service: string, zone: string) =>
  to('identityGrants', { type: 'grant', grant: { service, zone, audiences: [], createdAt: now } })
const mint = (role: 'manager' | 'worker', zone?: string) =>
  to('tokens', { type: 'mint', ...tokenTerms('new', role, zone) })
const revokeToken = (name: string) => to('tokens', { type: 'revoke', id: idOf(name), now })
const setLabels = (of: 'nodes' | 'tokens', labels: Record<string, string>) =>
  to('labels', { type: 'labels-set', of, id: idOf('own'), labels })
const recordMaker = (kind: 'node' | 'token', zone: string) =>
  to('makers', { type: 'maker-recorded', kind, id: idOf('new'), by: 'team', operatorIds: [], zone })
const evict = (nodeId: (typeof NODES)[NodeName]) => to('membership', { type: 'evict', nodeId, reason: 'test', now })
const keySet = { id: 'key', jwtKey: value, jwk: { n: '', e: '' }, caKey: value, caCertificate: '' }
const createTaskKeys = to('taskKeys', { type: 'replace', current: keySet, next: keySet, now })

/** Commands that name one item of a zone. */
const OF_A_ZONE: Readonly<Record<string, (zone: 'other' | 'own') => ClusterCommand>> = {
  'create a secret': (zone) => createSecret('new', [zone], { team: 'a' }),
  'remove a secret': removeSecret,
  'update a secret': (zone) => to('secrets', { type: 'update', id: idOf(zone), value, now }),
  'roll a secret back': (zone) => to('secrets', { type: 'rollback', id: idOf(zone), now }),
  'switch the value of a secret': (zone) => to('secrets', { type: 'switch', id: idOf(zone), valueVersion: 1, now }),
  'retire the value of a secret': (zone) => to('secrets', { type: 'retire', id: idOf(zone), valueVersion: 1, now }),
  'give a secret to a task on a node': (zone) => grantToTask(zone, 'own'),
  'give a task a second secret': (zone) => grantToTask('own', 'own', zone),
  'release the secrets of a task': (taskId) => to('secrets', { type: 'release', taskId }),
  'grant a secret': (zone) => grant(zone, { zone: 'own' }),
  'grant a secret to all nodes': (zone) => grant('own', { zone }),
  'grant a secret to one node': (zone) => grant('own', { nodeId: NODES[zone] }),
  'revoke the grants of a secret': (zone) => to('grants', { type: 'secret-revoked', secretId: idOf(zone), newest: 1 }),
  'forget the grants of a node': (zone) => to('grants', { type: 'grantee-forgotten', nodeId: NODES[zone] }),
  'drop the kept grant of a secret': (zone) => keepGrants(['own', 'other'].filter((name) => name !== zone)),
  'note a receipt of a secret': (zone) => note(zone, 'other'),
  'note a receipt of a node': (zone) => note('other', zone),
  'run a task on a node': (zone) => run(zone),
  'run a task with a secret': (zone) => run('own', zone),
  'remove a task': removeTask,
  'forget the tasks of a node': (zone) => to('tasks', { type: 'forget-node', nodeId: NODES[zone], now }),
  'replace a service': (zone) => setService(zone, 'own'),
  'place a service on the nodes': (zone) => setService('new', zone),
  'give a service a secret': (zone) => setService('own', 'own', [zone]),
  'remove a service': removeService,
  'forget a volume of a service': (zone) => forgetVolume(zone, 'own'),
  'forget a volume on a node': (zone) => forgetVolume('own', zone),
  'end the check of a restored service': (zone) => checkRestore(`service ${zone}`),
  'grant an identity to the nodes': (zone) => grantIdentity('new', zone),
  'grant the identity of a service': (zone) => grantIdentity(zone, 'own'),
  'revoke an identity of the nodes': (zone) => to('identityGrants', { type: 'revoke', service: 'new', zone, now }),
  'create a token': (zone) => mint('worker', zone),
  'revoke a token': revokeToken,
  'record the maker of a token': (zone) => recordMaker('token', zone),
  'end the absence of a node': (zone) => to('absences', { type: 'end', nodeId: NODES[zone] }),
  'drain a node': (zone) => to('drains', { type: 'drain', nodeId: NODES[zone] }),
  'evict a node': (zone) => evict(NODES[zone]),
  'ban the pod of a node': (zone) => to('joinRules', { type: 'ban', nodeId: NODES[zone] }),
  'ban the JWTs of a node': (zone) =>
    to('joinRules', { type: 'use-instance', instance: { id: 'jwt', nodeId: NODES[zone], issuedAt: now } }),
  'forget the recovery of a node': (zone) => to('recoveries', { type: 'forget-recovery', nodeId: NODES[zone] }),
}

const ALLOWED: Readonly<Record<string, Commit>> = {
  'seal and grant a secret that the same commit creates': [newSecret, seal('new'), grant('new', ownNode)],
  'remove an ended task whose secret was removed': removeTask('ended-with-removed-secret'),
  'remove an ended copy of its service on a removed node': removeTask('ended-copy-of-own'),
  'remove its ended copy after another zone has taken the name of the service': removeTask('ended-copy-before-other'),
  'forget a volume of its service on a removed node': forgetVolume('own', 'removed'),
  'create the first keys of tasks': createTaskKeys,
  'give a token no labels': setLabels('tokens', {}),
  'note the time': to('absences', { type: 'note-time', past: now }),
}

const REFUSED: Readonly<Record<string, Commit>> = {
  'create a secret without a limit': createSecret('new', null),
  'create a secret for two zones': createSecret('new', ['own', 'other']),
  'create a secret with a label of the manager': createSecret('new', ['own'], {
    team: 'a',
    'leastwise.from': 'vault:a',
  }),
  'remove a secret of two zones': removeSecret('shared'),
  'remove an unknown secret': removeSecret('removed'),
  'remove its secret from a source': removeSecret('sourced'),
  'change the labels of its secret': to('secrets', {
    type: 'update-labels',
    id: idOf('own'),
    labels: {},
    version: 1,
    now,
  }),
  'release all secrets of its node': to('secrets', { type: 'release-node', ...ownNode }),
  'seal its existing secret': [newSecret, seal('own')],
  'seal a secret that the same commit removes': [removeSecret('own'), seal('own')],
  'add a kept grant': keepGrants(['own', 'other', 'sourced']),
  'forget the readers of its secret': to('grants', { type: 'readers-forgotten', secretId: idOf('own') }),
  'write the receipt of a grant': to('receipts', { type: 'grant', ...receipt('own', 'own'), pinned: false, now }),
  'remove an unknown task': removeTask('unknown'),
  'remove a running task whose secret was removed': removeTask('running-with-removed-secret'),
  'remove a running copy of its service in another zone': removeTask('running-copy-of-own'),
  'remove an ended task with a secret of another zone': removeTask('ended-with-other-secret'),
  'remove an ended task in another zone': removeTask('ended-on-other-node'),
  'remove an ended task in another zone that has the name of its service': removeTask('ended-with-name-of-own'),
  'remove an ended copy of a service of another zone': removeTask('ended-copy-of-other'),
  'report the state of its task': to('tasks', {
    ...{ type: 'report', id: 'own', ...ownNode, now },
    ...{ state: 'failed', exitCode: 1, message: '' },
  }),
  'remove the record of a copy of its service': to('services', { type: 'copy-removed', name: 'own', slot: 1 }),
  'add a volume to its service': to('volumes', { type: 'volume-added', service: 'own', ...ownNode }),
  'end the check of a restored node': checkRestore(`node ${NODES.own}`),
  'set the issuer of the JWTs of tasks': to('taskKeys', { type: 'set-issuer', issuer: 'https://id.example' }),
  'create a token for a manager': mint('manager', 'own'),
  'create a token without a zone': mint('worker'),
  'revoke an unknown token': revokeToken('unknown'),
  'rotate the tokens': to('tokens', { type: 'rotate', ...tokenTerms('own', 'worker', 'own'), overlapMs: 0 }),
  'give a token labels': setLabels('tokens', { disk: 'fast' }),
  'remove the labels of a node': setLabels('nodes', {}),
  'record the maker of a node': recordMaker('node', 'own'),
  'note absences': to('absences', { type: 'note', absences: [] }),
  'evict a manager in its zone': evict(NODES.manager),
  'promote its node': to('membership', { type: 'set-role', ...ownNode, role: 'manager', now }),
  'remove a join rule': to('joinRules', { type: 'remove', name: 'own' }),
  'approve the recovery of its node': to('recoveries', { type: 'approve-recovery', ...ownNode, now }),
  'change a part of the state that has no rule': to('operators', { type: 'prune', now }),
  'hide a refused command between allowed ones': [newSecret, removeSecret('other'), removeSecret('own')],
}

describe("the check inside a commit of a zone's operator", () => {
  it.each(Object.entries(OF_A_ZONE))('lets it %s of its zone, and of no other zone', (_what, commandFor) => {
    expect(checkOf(commandFor('own'))).not.toThrow()
    expect(checkOf(commandFor('other'))).toThrowCode('NOT_ALLOWED')
  })

  it.each(Object.entries(ALLOWED))('lets it %s', (_what, commit) => {
    expect(checkOf(commit)).not.toThrow()
  })

  it.each(Object.entries(REFUSED))('does not let it %s', (_what, commit) => {
    expect(checkOf(commit)).toThrowCode('NOT_ALLOWED')
  })

  it('does not let it replace the keys of tasks', () => {
    const withKeys = { ...twoZones, taskKeys: { ...twoZones.taskKeys, sequence: 1 } }
    expect(checkOf(createTaskKeys, { zone: 'own' }, withKeys)).toThrowCode('NOT_ALLOWED')
  })
})

describe.each<OperatorRights>([{ readOnly: true }, { readOnly: true, publishOnly: true }])(
  'the check inside a commit of an operator with %o',
  (rights) => {
    it('refuses a change, and passes a commit without commands', () => {
      expect(checkOf([], rights)).not.toThrow()
      expect(checkOf(newSecret, rights)).toThrowCode('NOT_ALLOWED')
    })

    it('refuses a change that the operator of any zone may make', () => {
      expect(checkOf(createTaskKeys, rights)).toThrowCode('NOT_ALLOWED')
    })
  },
)
