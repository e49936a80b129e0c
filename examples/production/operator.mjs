// Runs one of the operator's commands, and prints its result as JSON.
import { once } from 'node:events'
import { Agent, ClientRequest } from 'node:http'
import { buffer, json } from 'node:stream/consumers'
import { runCommand } from './commands.mjs'
import { openState, operatorSocket } from './state.mjs'

/** Only one process can open a directory, so a running server makes the call. */
async function askServer(command) {
  // Under a preloaded `global-agent`, `request` would send the command and its secret to the proxy.
  const sent = new ClientRequest({ socketPath: operatorSocket, method: 'POST', agent: new Agent() })
  sent.end(JSON.stringify(command))
  const [response] = await once(sent, 'response')
  const { result, error } = await json(response)
  if (error !== undefined) throw Object.assign(new Error(error.message), { code: error.code })
  return result
}

/** After a restore, the operator changes the state before any server starts. */
async function runWithoutServer(command) {
  const state = await openState()
  try {
    return await runCommand(state, command)
  } finally {
    await state.close()
  }
}

const words = process.argv.slice(2)
// A secret's value is never an argument, because other users can read those.
const input = words[0] === 'put' ? (await buffer(process.stdin)).toString('base64') : ''
const command = { words, input }

try {
  const result = await askServer(command).catch((error) => {
    if (error.syscall !== 'connect') throw error
    return runWithoutServer(command)
  })
  if (result !== undefined) console.log(JSON.stringify(result, null, 2))
} catch ({ code, message }) {
  console.error(code === undefined ? message : `${code}: ${message}`)
  process.exitCode = 1
}
