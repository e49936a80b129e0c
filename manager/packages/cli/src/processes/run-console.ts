import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import type { Writable } from 'node:stream'
import { whenAborted } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { type ConsoleManager, createConsole } from '@leastwise/console'
import { ClusterError, toTerminalSafeJson } from '@leastwise/contract'
import { listenOnAddress } from '@leastwise/manager'
import { createManagerMethods } from '@leastwise/operator'
import { createRemoteCaller } from '@leastwise/operator/remote-caller'
import { describeUsageProblem, type ParsedArguments, readCountOption } from '../flags/command.ts'
import { toParserOptions } from '../flags/flag-table.ts'
import { consoleFlags } from '../flags/process-flags.ts'
import { readTargetManager, targetManagerOptions } from '../flags/target.ts'
import { createConsoleAccess } from './console-access.ts'

export const consoleOptions = { ...toParserOptions(consoleFlags), ...targetManagerOptions }

const HOST = '127.0.0.1'
const MAX_PORT = 65_535
/** A page reports a manager that has not answered for this long. */
const ANSWER_TIMEOUT_MS = 30_000

const REFUSAL_TEXT = 'Open the newest link that leastwise console has printed. Each link works once.\n'

/** @param announce - Gets the path and query of the first link, and of a new link whenever one was used. */
function createGuardedListener(manager: ConsoleManager, announce: (link: string) => void): RequestListener {
  const access = createConsoleAccess()
  const admitted = new WeakSet<IncomingMessage>()
  const pages = createConsole({ manager, path: access.path, authorize: (request) => admitted.has(request) })
  announce(access.link())
  return (request, response) => {
    const cookie = access.redeem(request)
    if (cookie !== null) {
      response.setHeader('set-cookie', cookie)
      announce(access.link())
    } else if (!access.hasCookie(request)) {
      response.writeHead(403, { 'content-type': 'text/plain', 'cache-control': 'no-store' }).end(REFUSAL_TEXT)
      return
    }
    admitted.add(request)
    pages(request, response)
  }
}

/** Serves the console on loopback until the process is told to stop. */
export async function runConsole(given: ParsedArguments, stdout: Writable): Promise<number> {
  if (given.positionals.length + given.rest.length > 0)
    throw new ClusterError('USAGE', `${describeUsageProblem(given, [])}usage: leastwise console [--port N]`)
  const wantedPort = given.options['port'] === '0' ? 0 : (readCountOption(given, 'port') ?? 0)
  if (wantedPort > MAX_PORT) throw new ClusterError('USAGE', `--port takes a number up to ${MAX_PORT}`)
  const stop = new AbortController()
  const halt = (): void => {
    stop.abort(new ClusterError('MANAGER_NOT_RUNNING', 'the console has stopped; start it again'))
  }
  await using replica =
    given.options['postgres'] === true
      ? await (await import('../temporary-replica.ts')).startTemporaryReplica(given)
      : null
  const server = createServer()
  try {
    const target = replica?.directory ?? (await readTargetManager(given, stop.signal))
    const caller = createRemoteCaller(target, stop.signal, ANSWER_TIMEOUT_MS)
    const manager = createManagerMethods(caller, { clock: systemClock, closed: stop.signal })
    // A wrong directory or identity is reported here, and not on the first page.
    await manager.status()
    const { port } = await listenOnAddress(server, { host: HOST, port: wantedPort })
    process.on('SIGINT', halt).on('SIGTERM', halt).on('SIGHUP', halt)
    let introduction = 'Open this link in a browser. It works once. Ctrl+C stops the console.'
    const announce = (link: string): void => {
      const url = `http://${HOST}:${port}${link}`
      const isJson = given.options['json'] === true
      stdout.write(`${isJson ? toTerminalSafeJson({ event: 'link', url }) : `${introduction}\n${url}`}\n`)
      introduction = 'The link was used. For another browser:'
    }
    server.on('request', createGuardedListener(manager, announce))
    await whenAborted(stop.signal)
    return 0
  } finally {
    halt()
    process.off('SIGINT', halt).off('SIGTERM', halt).off('SIGHUP', halt)
    server.close().closeAllConnections()
  }
}
