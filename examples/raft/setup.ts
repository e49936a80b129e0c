// Prepares the directory of a member, once. It prints the member's id.

import { runProgram } from './command-line.ts'
import { foundCluster, restoreCluster } from './found-cluster.ts'
import { joinCluster } from './join-cluster.ts'
import { readOrigin } from './settings.ts'

const USAGE = `usage: node setup.ts found OWN_URL
       JOIN_TOKEN=… node setup.ts join OWN_URL MEMBER_URL
       node setup.ts restore OWN_URL BACKUP [EVICTED_ID...]`

async function setUp([command, url, source, ...evictedIds]: string[]): Promise<string> {
  const token = process.env.JOIN_TOKEN
  if (command === 'found' && url && !source) return await foundCluster(readOrigin(url))
  if (command === 'join' && source && token) return await joinCluster(readOrigin(url), readOrigin(source), token)
  if (command === 'restore' && source) return await restoreCluster(readOrigin(url), source, evictedIds)
  throw new Error(USAGE)
}

await runProgram(async (args) => console.log(await setUp(args)))
