// What a member does for `admin.ts`. Each command resolves with the lines to print. Add your own commands here.

import type { RequestListener } from 'node:http'
import type { Blocks } from './blocks.ts'
import { readJson, serveJson } from './http.ts'
import { type Link, MEMBER } from './link.ts'
import { checkHealth, evictMember, findMemberId } from './membership.ts'
import type { Raft } from './raft.ts'

/** By their usage, which also says how many arguments each one takes. */
type Commands = Record<string, (...args: string[]) => Promise<unknown>>

export function serveAdmin(raft: Raft, link: Link, getBlocks: () => Blocks): RequestListener {
  /** Shows this member's own view, so it also works without a majority. */
  async function listMembers(): Promise<string[]> {
    const members = structuredClone(raft.localState().members)
    const healths = await checkHealth(link, Object.keys(members))
    return Object.entries(members).map(([id, { url, isVoter }], position) => {
      const health = healths[position]
      if (id === raft.leaderId()) return `${id} ${url} leader ${health}`
      return `${id} ${url} ${isVoter ? 'voter' : 'learner'} ${health}`
    })
  }

  async function listNodes(): Promise<string[]> {
    const nodes = await getBlocks().ca.nodes()
    return nodes.map(({ nodeId, role, zone = '-', delaysRotation }) => {
      const line = `${nodeId} ${role} ${zone}`
      return delaysRotation ? `${line} delays-rotation` : line
    })
  }

  async function evict(nodeId: string): Promise<string[]> {
    const { ca } = getBlocks()
    const memberId = findMemberId(await raft.latestState(), nodeId)
    if (memberId !== undefined) {
      await evictMember(raft, link, ca, memberId)
      return [`evicted the member ${memberId}`]
    }
    const node = await ca.node(nodeId)
    await ca.evict(nodeId)
    return [node === null ? `evicted ${nodeId}, which was not among the nodes` : `evicted the ${node.role} ${nodeId}`]
  }

  async function listTokens(): Promise<string[]> {
    const { tokens } = getBlocks()
    return tokens.list().map(({ id, role, zone = '-', state }) => `${id} ${role} ${zone} ${state}`)
  }

  async function showRotation(): Promise<string[]> {
    const { ca } = getBlocks()
    await ca.nodes() // This brings `nextRoot` up to date.
    return [ca.nextRoot === null ? 'no rotation is under way' : 'a rotation is under way']
  }

  const commands: Commands = {
    members: listMembers,
    nodes: listNodes,
    'evict ID': evict,
    evicted: async () => (await getBlocks().ca.evictedNodes()).map(({ nodeId }) => nodeId),
    'member-token': async () => [(await getBlocks().tokens.create(MEMBER)).token],
    'worker-token ZONE': async (zone) => [(await getBlocks().tokens.create({ role: 'worker', zone })).token],
    tokens: listTokens,
    'revoke TOKEN_ID': (id) => getBlocks().tokens.revoke(id),
    'put NAME ZONE BASE64': (name, zone, value) =>
      getBlocks().secrets.put(name, Buffer.from(value, 'base64'), { zones: [zone] }),
    'remove NAME': (name) => getBlocks().secrets.remove(name),
    secrets: async () => (await getBlocks().secrets.list()).map(({ name, sizeBytes }) => `${name} ${sizeBytes} bytes`),
    'grant TASK WORKER_ID NAME': (taskId, nodeId, name) =>
      getBlocks().secrets.grant({ taskId, nodeId, files: { [name]: name } }),
    'release TASK': (taskId) => getBlocks().secrets.release(taskId),
    'rotate-root': () => getBlocks().ca.rotateRoot(),
    'rotate-exposed-root': () => getBlocks().ca.rotateRoot({ exposed: true }),
    rotation: showRotation,
    // These two answer with the whole state, which `admin.ts` encrypts.
    state: () => raft.latestState(),
    'local-state': async () => raft.stateOfWholeLog(),
  }

  return serveJson(async (request) => {
    const [name, ...args] = await readJson<string[]>(request)
    for (const [usage, command] of Object.entries(commands)) {
      const [commandName, ...parameters] = usage.split(' ')
      if (commandName === name && parameters.length === args.length) return (await command(...args)) ?? []
    }
    throw new Error('unknown command, or wrong number of arguments; run `node admin.ts` for the list')
  })
}
