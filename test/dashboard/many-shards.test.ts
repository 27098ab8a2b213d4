import { suite } from 'uvu'
import { tabTo } from '../support/dashboard/browser.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { troubledFleet } from '../support/dashboard/simulated-fleet.ts'
import { busyNode, withDashboard } from './shard-rig.ts'

const test = suite('10,000 shards and 100 machines in a browser')
const PATHS = ['/', '/timeline', '/requests', '/nodes', '/shards', '/shards/9999', '/audit']

test('the on-call pages fit a dark phone and pass axe', async () => {
  await withDashboard([busyNode(), busyNode(), busyNode()], ({ rig }) => checkPages(rig, PATHS))
})

test('the Machines pages fit a dark phone, pass axe and work by keyboard', async () => {
  const rig = new DashboardRig()
  try {
    rig.cluster.fleet = troubledFleet()
    rig.dashboard.services.clients.of(TOKEN.admin).shardmasters.changeMachines = async () => ({
      effects: ['group 1 moves to m4'],
      warnings: ['two replicas share a zone'],
      gid: null,
    })
    const paths = ['/machines/m2', '/reconfigure/machines?op=decommission&name=m2', '/machines']
    await checkPages(rig, paths)
    await inBrowser(rig, async open => {
      const page = await open('/machines')
      for (const [selector, next] of [
        ['a[href="/machines/m2"]', /machines\/m2$/],
        ['input[value=decommission] ~ button', /op=decommission&name=m2$/],
      ]) {
        await tabTo(page, selector)
        await Promise.all([page.waitForURL(next), page.keyboard.press('Enter')])
      }
      await tabTo(page, 'form[action$="/apply"] button')
    })
  } finally {
    await rig.stop()
  }
})

test.run()
