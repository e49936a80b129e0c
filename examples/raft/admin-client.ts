import { request } from 'node:http'
import { exchange } from './http.ts'

const ANSWER_LIMIT_MS = 60_000

/** Runs a command of `admin-commands.ts` in the member that listens at this socket. */
export async function askMember<Answer = string[]>(socketPath: string, args: string[]): Promise<Answer> {
  const outgoing = request({ socketPath, method: 'POST', signal: AbortSignal.timeout(ANSWER_LIMIT_MS) })
  return await exchange(outgoing, args)
}
