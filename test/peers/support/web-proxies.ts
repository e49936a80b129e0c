import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from './free-port.ts'
import { type LoopbackServer, startServer } from './image-servers.ts'
import { program } from './needs.ts'
import { openssl } from './openssl.ts'

/** The lines that make nginx pass WebSockets on. */
export const PASS_WEBSOCKETS = `proxy_http_version 1.1;
  proxy_set_header Upgrade $http_upgrade;
  proxy_set_header Connection upgrade;`

/** Makes `nginx.pem` and `nginx.key` for 127.0.0.1 in the directory, and returns the path of the certificate. */
export async function createNginxCertificate(directory: string): Promise<string> {
  const [certificate, key] = [join(directory, 'nginx.pem'), join(directory, 'nginx.key')]
  const { code, output } = await openssl(
    ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '1'],
    ...['-subj', '/CN=nginx', '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', certificate],
  )
  if (code !== 0) throw new Error(output)
  return certificate
}

/** Starts nginx as one process that terminates TLS with the files of {@link createNginxCertificate}. */
export async function startNginx(directory: string, port: number, locations: string): Promise<LoopbackServer> {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  writeFileSync(
    join(directory, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      server { listen 127.0.0.1:${port} ssl; ssl_certificate nginx.pem; ssl_certificate_key nginx.key; ${locations} }
    }`,
  )
  return await startServer(port, [program('nginx'), '-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], directory)
}

/** Starts a forward proxy that wants this user and password, and allows CONNECT only to `targetPort`. */
export async function startTinyproxy(directory: string, targetPort: number, login: string): Promise<LoopbackServer> {
  const port = await freePort()
  const lines = [
    `Port ${port}`,
    'Listen 127.0.0.1',
    `ConnectPort ${targetPort}`,
    `BasicAuth ${login.replace(':', ' ')}`,
  ]
  writeFileSync(join(directory, 'tinyproxy.conf'), `${[...lines, 'Timeout 60'].join('\n')}\n`)
  return await startServer(port, [program('tinyproxy'), '-d', '-c', 'tinyproxy.conf'], directory)
}
