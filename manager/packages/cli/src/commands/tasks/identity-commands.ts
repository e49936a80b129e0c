import { ClusterError, grantIdentity, listIdentityGrants, revokeIdentity } from '@leastwise/contract'
import type { OperatorCommand } from '../../flags/command.ts'
import { buildRequest, defineCommand } from '../define-command.ts'

function requireZone<Input extends { readonly zone?: string }>(input: Input): Input {
  if (input.zone === undefined) throw new ClusterError('USAGE', 'the zone is missing; name it with --zone NAME')
  return input
}

export const identityGrantCommands: readonly OperatorCommand[] = [
  defineCommand(grantIdentity, {
    name: 'identity grant',
    summary: "let the nodes of a zone get a service's certificates and JWTs",
    ask: (input) => buildRequest(grantIdentity, requireZone(input)),
    show: ({ spiffeId, audiences }) =>
      `granted ${spiffeId}, ${audiences.length === 0 ? 'without JWTs' : `with JWTs for ${audiences.join(', ')}`}`,
  }),
  defineCommand(listIdentityGrants, {
    name: 'identity ls',
    summary: 'list the services that are granted to zones',
    show: (grants, { list }) =>
      list(
        ['SERVICE', 'ZONE', 'AUDIENCES', 'SPIFFE ID'],
        grants.map(({ service, zone, audiences, spiffeId }) => [service, zone, audiences.join(' ') || '-', spiffeId]),
        'No identity is granted. To grant one: leastwise help identity grant',
      ),
  }),
  defineCommand(revokeIdentity, {
    name: 'identity revoke',
    summary: 'revoke the grant of a service to a zone',
    ask: (input) => buildRequest(revokeIdentity, requireZone(input)),
    show: ({ service, zone, revoked }) =>
      revoked ? `revoked ${service} from the zone ${zone}` : `${service} was not granted to the zone ${zone}`,
  }),
]
