export interface Settings {
  /** The `https:` address of the server inside the WebSocket. */
  readonly serverUrl: string
  readonly webSocketUrl: string
  /** Only the first start needs a token. */
  readonly token: { readonly customer: string; readonly joinToken: string } | undefined
  /** Where the machine's key and certificate are. */
  readonly directory: string
  /** The service's command with its arguments. If it is empty, a sample runs. */
  readonly service: readonly string[]
}

export function readSettings(env: NodeJS.ProcessEnv, service: readonly string[]): Settings {
  const { FLEET_URL = '', FLEET_TOKEN = '', FLEET_DIRECTORY = '' } = env
  const url = URL.canParse(FLEET_URL) ? new URL(FLEET_URL) : undefined
  if (url?.protocol !== 'https:' && url?.protocol !== 'http:')
    throw new Error('FLEET_URL is not the address of the application; copy it from the install command')
  return {
    serverUrl: `https://${url.host}`,
    webSocketUrl: `${url.origin.replace('http', 'ws')}/leastwise`,
    token: parseToken(FLEET_TOKEN.trim()),
    directory: FLEET_DIRECTORY === '' ? 'agent-data' : FLEET_DIRECTORY,
    service,
  }
}

function parseToken(text: string): Settings['token'] {
  if (text === '') return undefined
  const [, customer, joinToken] = /^([a-z0-9-]+):(\S+)$/.exec(text) ?? []
  if (customer === undefined || joinToken === undefined)
    throw new Error('FLEET_TOKEN does not have the form CUSTOMER:TOKEN; copy all of it from the install command')
  return { customer, joinToken }
}
