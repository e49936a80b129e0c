import type { NodeOptions } from '@leastwise/agent'
import { ClusterError } from '@leastwise/contract'
import { type ParsedArguments, readListOption, readStringOption } from '../command.ts'

/**
 * Returns the worker's option `containers`. Returns an empty object if `--containers` is not given.
 *
 * @throws ClusterError `USAGE` for an empty value, and for any other container flag without `--containers`.
 */
export function readContainerFlags(given: ParsedArguments): Pick<NodeOptions, 'containers'> {
  const names = ['containers', 'container-network', 'registry-auth']
  const [socket, network, registryAuth] = names.map((name) => readStringOption(given, name))
  const ports = readListOption(given, 'container-port')
  const volumes = readListOption(given, 'container-volume')
  const noHealthCheck = readListOption(given, 'container-no-health-check')
  const empty = names.find((name) => given.options[name] === '')
  if (empty !== undefined) throw new ClusterError('USAGE', `--${empty} is empty; give a value, or leave it out`)
  const hasNoInit = given.options['container-no-init'] === true
  if (socket === undefined) {
    if (!hasNoInit && (network ?? registryAuth ?? ports[0] ?? volumes[0] ?? noHealthCheck[0]) === undefined) return {}
    throw new ClusterError('USAGE', 'the options for containers need an engine; give --containers SOCKET, too')
  }
  return {
    containers: {
      socket,
      ports,
      volumes,
      noHealthCheck,
      ...(network === undefined ? {} : { network }),
      ...(registryAuth === undefined ? {} : { registryAuth }),
      ...(hasNoInit ? { init: false } : {}),
    },
  }
}
