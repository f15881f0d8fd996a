// Downloads and restores of backups. They continue while the user visits other pages of the console.
import { get, post, read } from '../api.js';

/**
 * @typedef {object} Transfer backup.Progress, and for a restore:
 * @property {number} [size] the size of the file
 * @property {() => void} [cancel]
 */

/** @type {{ download?: Transfer, restore?: Transfer, onChange?: () => void }} The latest transfer of each kind. */
export const transfers = {};

const pollInterval = 500;
const lostAfter = 30_000; // without any response about a transfer
const unknownOutcome = 'the upload was interrupted, and the outcome is unknown. A restore is atomic. '
  + 'Check for a restored topic or queue, and restore again if it is missing.';

const pause = () => new Promise(resolve => { setTimeout(resolve, pollInterval); });
const newID = () => crypto.getRandomValues(new Uint32Array(4)).join('-');
const progressOf = id => get(`trine/v1/backup/progress?id=${id}`).catch(() => undefined);

/** Updates a transfer unless it has ended. */
function update(transfer, change) {
  if (transfer.done) return;
  Object.assign(transfer, change);
  transfers.onChange?.();
}

/** Polls a transfer until it ends. It calls onLost while no node reports on it. */
async function follow(transfer, id, onLost) {
  update(transfer, { bytes: 0 });
  for (let heard = Date.now(); !transfer.done;) {
    await pause();
    const progress = await progressOf(id);
    if (progress) {
      heard = Date.now();
      update(transfer, progress);
    } else if (Date.now() - heard > lostAfter) {
      onLost?.();
    }
  }
}

/**
 * Starts a download. The browser writes the file directly to disk.
 * @param {URLSearchParams} selection
 */
export function download(selection) {
  const id = newID();
  const link = document.createElement('a');
  link.href = `api/trine/v1/backup/download?${new URLSearchParams([['id', id], ...selection])}`;
  link.download = '';
  link.click();
  const transfer = transfers.download = {};
  const error = 'no node reports on this download. If a file was saved, check it with trine backup verify.';
  follow(transfer, id, () => update(transfer, { done: true, error }));
}

/**
 * Uploads and restores a backup. The browser reads the file from disk while it sends it.
 * @param {File} file
 * @param {URLSearchParams} options
 */
export async function restore(file, options) {
  const id = newID();
  const canceler = new AbortController();
  const transfer = transfers.restore = { size: file.size, cancel: () => canceler.abort() };
  const confirmLeaving = e => e.preventDefault();
  addEventListener('beforeunload', confirmLeaving);
  follow(transfer, id);
  try {
    const restored = await read(fetch(`api/trine/v1/backup/upload?id=${id}&${options}`,
      { method: 'POST', headers: { 'X-Trine-Console': '1' }, body: file, signal: canceler.signal }));
    update(transfer, { done: true, restored });
  } catch (problem) {
    update(transfer, problem.status ? { done: true, error: problem.message } : await outcome(id));
  } finally {
    removeEventListener('beforeunload', confirmLeaving);
  }
}

/** Returns the result of a restore whose response did not arrive. */
async function outcome(id) {
  await pause();
  const progress = await progressOf(id);
  return progress?.done ? progress : { done: true, error: unknownOutcome };
}

const headBytes = 1 << 10; // see backup/inspect.go
const tailSizes = [1 << 20, 8 << 20, 64 << 20];

/**
 * Returns the contents of a backup file (backup.Report), and the excerpt with its ends, which is all that is sent.
 * @param {File} file
 */
export async function inspect(file) {
  for (const tail of tailSizes) {
    const excerpt = new Blob([file.slice(0, headBytes), file.slice(Math.max(headBytes, file.size - tail))]);
    try {
      return { report: await post(`trine/v1/backup/inspect?size=${file.size}`, excerpt), excerpt };
    } catch (problem) {
      if (problem.status !== 416) throw problem;
    }
  }
  throw new Error('Its index is too large for the console. Use trine backup restore.');
}
