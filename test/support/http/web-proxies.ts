// nginx and Caddy before a node, with no more configuration than their manuals' first example has.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { until } from '../until.ts'

export type WebProxy = { readonly url: string; readonly stop: () => Promise<void> }

/** In a folder of the test, before a server on this port; nginx also takes a base URL. */
export type StartProxy = (folder: string, serverPort: number | string) => Promise<WebProxy>

/** Beside its place before the node: where it may write, and that it stays in the foreground. */
const nginxConfig = (folder: string, port: number, server: number | string): string => `
daemon off;
${process.getuid?.() === 0 ? 'user root;' : ''}
pid ${folder}/nginx.pid;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map(name => `${name}_temp_path ${folder}/${name};`)
    .join('\n  ')}
  server {
    listen 127.0.0.1:${port};
    location / {
      proxy_pass ${typeof server === 'string' ? server : `http://127.0.0.1:${server}`};
    }
  }
}
`

const caddyConfig = (port: number, serverPort: number): string => `
{
  admin off
}
http://127.0.0.1:${port} {
  reverse_proxy 127.0.0.1:${serverPort}
}
`

export const PROXIES: Readonly<Record<string, StartProxy>> = {
  nginx: async (folder, serverPort) => {
    const [port = 0] = await freePorts(1, { from: 27_600 })
    const file = join(folder, 'nginx.conf')
    writeFileSync(file, nginxConfig(folder, port, serverPort))
    const args = ['-p', folder, '-e', 'stderr', '-c', file]
    return started('nginx', args, { folder, port, end: 'SIGTERM' })
  },
  caddy: async (folder, serverPort) => {
    const [port = 0] = await freePorts(1, { from: 27_700 })
    const file = join(folder, 'Caddyfile')
    writeFileSync(file, caddyConfig(port, serverPort))
    // At once: otherwise it waits for minutes for what is open.
    return started('caddy', ['run', '--config', file], { folder, port, end: 'SIGQUIT' })
  },
}

export function isInstalled(program: string, option = '--version'): boolean {
  return spawnSync(program, [option]).status === 0
}

async function started(
  program: string,
  args: readonly string[],
  place: { readonly folder: string; readonly port: number; readonly end: NodeJS.Signals },
): Promise<WebProxy> {
  const { folder, port, end } = place
  const env = { ...process.env, XDG_CONFIG_HOME: folder, XDG_DATA_HOME: folder }
  const child: ChildProcess = spawn(program, args, { env, stdio: ['ignore', 'ignore', 'pipe'] })
  let said = ''
  child.stderr?.on('data', chunk => {
    said += chunk
  })
  const ended = new Promise<void>(resolve => child.on('close', () => resolve()))
  const url = `http://127.0.0.1:${port}`
  await until(`${program} answers`, async () => {
    if (child.exitCode !== null) throw new Error(`${program} ended: ${said}`)
    return (await fetch(`${url}/healthz`).catch(() => null))?.ok === true
  })
  const stop = (): Promise<void> => {
    child.kill(end)
    return ended
  }
  return { url, stop }
}
