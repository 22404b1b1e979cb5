// Moments and durations as text.

/** @param {number} ms @returns {string} A duration, such as 0.64 s or 3 min 5 s. */
export function duration(ms) {
  const seconds = ms / 1000;
  if (seconds < 0.0995) return `${Math.round(ms)} ms`;
  if (seconds < 9.95) return `${seconds.toFixed(seconds < 1 ? 2 : 1)} s`;
  if (seconds < 60) return `${Math.round(seconds)} s`;
  const minutes = Math.floor(Math.round(seconds) / 60);
  if (minutes < 60) return `${minutes} min${Math.round(seconds) % 60 ? ` ${Math.round(seconds) % 60} s` : ""}`;
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** @param {number} ms Since the start. @param {number} [digits] @returns {string} Such as +12.3 s or +3:05.2. */
export function offset(ms, digits = 1) {
  const sign = ms < 0 ? "−" : "+";
  const seconds = Math.abs(ms) / 1000;
  if (seconds < 60) return `${sign}${seconds.toFixed(digits)} s`;
  const rest = (seconds % 60).toFixed(digits).padStart(digits ? digits + 3 : 2, "0");
  return `${sign}${Math.floor(seconds / 60)}:${rest}`;
}

/** @param {number} atMs @returns {string} The time of day, with milliseconds. */
export function clock(atMs) {
  const date = new Date(atMs);
  const parts = [date.getHours(), date.getMinutes(), date.getSeconds()].map((each) => String(each).padStart(2, "0"));
  return `${parts.join(":")}.${String(date.getMilliseconds()).padStart(3, "0")}`;
}

/** @param {number} spanMs @param {number} count @returns {number} A round distance for about `count` marks of an axis. */
export function roundStep(spanMs, count) {
  const steps = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 1e4, 15e3, 3e4, 6e4, 12e4, 3e5, 6e5, 18e5, 36e5, 72e5, 216e5, 864e5];
  return steps.find((step) => spanMs / step <= count) ?? 864e5 * Math.ceil(spanMs / 864e5 / count);
}
