/** Makes any text one word for a POSIX shell. */
const quote = (text: string): string => `'${text.replaceAll("'", String.raw`'\''`)}'`

/**
 * A join token does not name its zone, and a machine that has joined ignores a new one. So the agent's token begins
 * with the customer, and the agent can notice that it belongs to another customer.
 */
export function installCommand(origin: string, customer: string, joinToken: string): string {
  return [
    `curl -fsS -o agent.mjs ${quote(`${origin}/agent.mjs`)} &&`,
    `FLEET_URL=${quote(origin)} \\`,
    `FLEET_TOKEN=${quote(`${customer}:${joinToken}`)} \\`,
    'node agent.mjs',
  ].join('\n')
}
