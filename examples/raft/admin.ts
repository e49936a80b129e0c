// The administrator's command. It runs on the machine of any member, as the same user.

import { buffer } from 'node:stream/consumers'
import { askMember } from './admin-client.ts'
import { runProgram } from './command-line.ts'
import { ADMIN_SOCKET, readBackupKey } from './settings.ts'
import { hasCa, type State } from './state.ts'
import { writeStateCopy } from './state-copy.ts'

const USAGE = `usage: node admin.ts COMMAND
  members | nodes | evict ID | evicted
  member-token | worker-token ZONE | tokens | revoke TOKEN_ID
  put NAME ZONE < VALUE | remove NAME | secrets
  grant TASK WORKER_ID NAME | release TASK
  rotate-root | rotate-exposed-root | rotation
  backup DIRECTORY | backup-local DIRECTORY`

async function ask<Answer = string[]>(args: string[]): Promise<Answer> {
  return await askMember<Answer>(ADMIN_SOCKET, args).catch((error) => {
    const isDown = error.code === 'ENOENT' || error.code === 'ECONNREFUSED'
    throw isDown ? new Error(`no member listens at ${ADMIN_SOCKET}; start it, or set NODE_NAME`) : error
  })
}

async function backUp(source: 'state' | 'local-state', args: string[]): Promise<string[]> {
  if (args.length !== 1) throw new Error(USAGE)
  const backupKey = await readBackupKey()
  const state = await ask<State>([source])
  if (!hasCa(state)) throw new Error('this member has no copy of the state yet')
  await writeStateCopy(args[0], backupKey, state)
  return []
}

/** The value comes from the input, because each user of the machine can read a command line. */
async function put(args: string[]): Promise<string[]> {
  if (args.length !== 2) throw new Error(USAGE)
  const value = await buffer(process.stdin)
  return await ask(['put', ...args, value.toString('base64')])
}

async function run([command, ...args]: string[]): Promise<string[]> {
  switch (command) {
    case 'put':
      return await put(args)
    case 'backup':
      return await backUp('state', args)
    case 'backup-local':
      return await backUp('local-state', args)
    // The state has the keys of the cluster, so it is never printed.
    case 'state':
    case 'local-state':
    case undefined:
      throw new Error(USAGE)
    default:
      return await ask([command, ...args])
  }
}

await runProgram(async (args) => {
  for (const line of await run(args)) console.log(line)
})
