// Loads what the timeline shows from GET /history.
import { historyPage } from "./api.js";
import { instant } from "./times.js";

const PAGES_MAX = 5; // Of 1000 holds each.
const JOB_PAGES_MAX = 20;
const STEPS = 300; // A busy lock gets one bar for each of this many parts of the period.
export const RUNS_MAX = 200;

// Call use(page) for the pages of a query.  Return null, or the time before which holds were left out.
async function eachPage(query, nPages, signal, use) {
  let cursor = null,
    oldest = query.until ?? new Date().toISOString();
  for (let n = 0; n < nPages; n++) {
    const page = await historyPage({ ...query, ...(cursor && { cursor }) }, signal);
    use(page);
    oldest = page.records.at(-1)?.start ?? oldest;
    cursor = page.cursor;
    if (cursor === null) return null;
  }
  return oldest;
}

// Return the holds and gaps of the period, the latest run of each job, and the newest runs of a selected lock.
export async function loadTimeline(path, period, search, signal) {
  const data = { period, holds: new Map(), jobs: new Map(), gaps: new Map(), runs: [], completeSince: 0 };
  const scope = { path, ...(search && { find: search }) };
  const length = period.to - period.from;
  const query = period.isFixed
    ? { ...scope, since: new Date(period.from).toISOString(), until: new Date(period.to).toISOString() }
    : { ...scope, since: `${length}ms` };
  const step = `${Math.ceil(length / STEPS)}ms`;
  const load = async (filter, nPages, share) => {
    const to = await eachPage({ ...query, ...filter, step }, nPages, signal, (page) => {
      for (const hold of page.records) data.holds.set(hold.token, hold);
      for (const gap of page.gaps) data.gaps.set(`${gap.reason} ${gap.share} ${gap.from}`, gap);
      data.outages ??= page.outages;
      data.outagesSince ??= instant(page.outages_since);
      data.completeSince = Math.max(data.completeSince, instant(page.complete_since));
    });
    if (to) data.gaps.set(`unloaded ${share}`, { reason: "unloaded", share, from: null, to });
    return !to;
  };
  await eachPage({ ...scope, jobs: "latest" }, JOB_PAGES_MAX, signal, (page) => {
    for (const run of page.records) data.jobs.set(run.lock_id, run);
  });
  // Other locks must not hide the jobs or the failures.
  if (!(await load({}, PAGES_MAX, "others"))) {
    await load({ jobs: "all" }, JOB_PAGES_MAX, "jobs");
    await load({ failed: true }, PAGES_MAX, "failures");
  }
  if (path !== "" && !path.endsWith("/"))
    data.runs = (await historyPage({ ...query, limit: RUNS_MAX }, signal)).records;
  return data;
}
