import { execFileSync } from 'node:child_process'

export function rootWith(constraints: string): { readonly root: string; readonly key: string } {
  const command = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=shop -keyout -'
  const extensions = `-addext keyUsage=critical,keyCertSign,cRLSign -addext nameConstraints=critical,${constraints}`
  const pem = execFileSync('openssl', `${command} ${extensions}`.split(' '), { encoding: 'utf8', stdio: 'pipe' })
  const [key, root] = pem.split(/(?=-----BEGIN)/) as [string, string]
  return { root, key }
}

/** Each excludes all members of a role, in a cluster whose only worker is in the zone `pay`. */
export const unfitFor = (clusterId: string): readonly string[] => [
  'permitted;DNS:shop.example',
  'excluded;DNS:swarm-manager',
  `excluded;DNS:pay.${clusterId}`,
]
