// Starts three members and a worker on this machine, kills the leader, changes a secret, and evicts the worker.

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rm, statfs } from 'node:fs/promises'
import { askMember } from './admin-client.ts'
import { findFreePorts, startProgram, stopAllPrograms, until } from './demo-processes.ts'

const TMPFS = 0x01021994

const root = await mkdtemp('raft-demo-')
const ports = await findFreePorts(6)
const nextUrl = () => `https://127.0.0.1:${ports.pop()}`

type Member = Awaited<ReturnType<typeof addMember>>

/** Founds the cluster, or joins it at a running member. */
async function addMember(name: string, joinAt?: { memberUrl: string; token: string }) {
  const memberUrl = nextUrl()
  const serverUrl = nextUrl()
  const settings = { NODE_NAME: name, WORKER_PORT: new URL(serverUrl).port, JOIN_TOKEN: joinAt?.token ?? '' }
  await startProgram(root, ['create-key'], settings).exited
  const setup = joinAt === undefined ? ['found', memberUrl] : ['join', memberUrl, joinAt.memberUrl]
  await startProgram(root, ['setup', ...setup], settings).printed(/^(\w{25})$/m)

  const program = startProgram(root, ['member'], settings)
  const nodeId = await program.printed(/member (\w+) is ready/)
  const ask = (...args: string[]) => askMember(`${root}/data/${name}/admin.sock`, args)
  return { name, nodeId, memberUrl, serverUrl, program, ask }
}

async function startCluster(): Promise<Member[]> {
  const first = await addMember('a')
  const members = [first]
  for (const name of ['b', 'c']) {
    const [token] = await first.ask('member-token')
    members.push(await addMember(name, { memberUrl: first.memberUrl, token }))
  }
  return members
}

/** Resolves when the first of these members follows one of them. */
function findLeader(members: Member[]): Promise<Member> {
  return until('an election', async () => {
    const lines = await members[0].ask('members')
    const leaderLine = lines.find((line) => line.includes(' leader '))
    return members.find(({ nodeId }) => leaderLine?.startsWith(nodeId))
  })
}

const putPassword = (member: Member, value: string) => member.ask('put', 'password', 'pay', btoa(value))

try {
  const members = await startCluster()
  const leader = await findLeader(members)
  console.log(`3 members run, and ${leader.name} leads`)

  const [token] = await leader.ask('worker-token', 'pay')
  const urls = members.map(({ serverUrl }) => serverUrl)
  const worker = startProgram(root, ['worker'], { SERVER_URLS: urls.join(), JOIN_TOKEN: token })
  const workerId = await worker.printed(/worker (\w+) is ready/)
  console.log('a worker has joined with a single-use token')

  await putPassword(leader, 'first')
  await leader.ask('grant', 'api', workerId, 'password')
  const file = `${await worker.printed(/has its secrets in (.+)\n/)}/password`
  assert.equal((await statfs(file)).type, TMPFS)
  console.log(`its task has the password "${await readFile(file, 'utf8')}" on a tmpfs`)

  leader.program.child.kill('SIGKILL')
  const newLeader = await findLeader(members.filter((member) => member !== leader))
  console.log(`${leader.name} is killed, and ${newLeader.name} leads`)

  await putPassword(newLeader, 'second')
  await until('the delivery', async () => (await readFile(file, 'utf8')) === 'second')
  console.log('the running task has the password "second"')

  await newLeader.ask('evict', workerId)
  await worker.printed(/is (evicted)/)
  assert.ok(!existsSync(file))
  console.log('the worker is evicted, and has wiped the password')
} finally {
  await stopAllPrograms()
  await rm(root, { recursive: true })
}
