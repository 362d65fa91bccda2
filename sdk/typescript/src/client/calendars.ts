/** The management of business calendars, which give cron jobs their working days. */
import * as is from "../checks/values.js";
import { path } from "../http/json.js";
import { type Api, CALL_CHECKS, type CallOptions, CHANGE_CHECKS, type ChangeOptions } from "./api.js";

/** A holiday, or a make-up working day. */
export interface CalendarDay {
  /** A date such as `2031-01-01`. */
  date: string;
  /** True for a working day. Defaults to false. */
  working?: boolean;
  name?: string;
}

/** The days of a calendar. */
export interface CalendarDays {
  /** ISO weekdays, from 1 (Monday) to 7 (Sunday). Defaults to 6 and 7, and may be empty. */
  weekend?: readonly number[];
  days?: readonly CalendarDay[];
  /** After this date, only the weekend rule applies. Defaults to the end of the year of the last day. */
  coveredUntil?: string;
}

/** A stored calendar. */
export interface Calendar extends CalendarDays {
  name: string;
  revision: number;
  /** The number of active jobs that use the calendar. */
  jobs: number;
}

const DAYS_CHECKS: is.Checks<CalendarDays> = {
  weekend: is.listOf(is.integer),
  days: is.listOf(is.objectOf<CalendarDay>({ date: is.string, working: is.boolean, name: is.string })),
  coveredUntil: is.string,
};

/** The cluster's calendars. Changes require an unscoped operator token. */
export class Calendars {
  readonly #api: Api;

  /** @internal */
  constructor(api: Api) {
    this.#api = api;
  }

  /** Returns the calendars without their days, sorted by name. */
  async list(options: CallOptions = {}): Promise<Calendar[]> {
    is.checkOptions(options, CALL_CHECKS);
    return (await this.#api.read<{ calendars?: Calendar[] }>(path("calendars"), options)).calendars ?? [];
  }

  /** Returns a calendar with its days. */
  async get(name: string, options: CallOptions = {}): Promise<Calendar> {
    is.nonEmptyString(name, "name");
    is.checkOptions(options, CALL_CHECKS);
    return (await this.#api.read<{ calendar: Calendar }>(path("calendars", name), options)).calendar;
  }

  /** Creates a calendar or replaces all its days, and returns whether that changed it. */
  async set(name: string, calendar: CalendarDays, options: ChangeOptions & { expectedRevision?: number } = {}): Promise<boolean> {
    is.nonEmptyString(name, "name");
    // A calendar that `get` returned has further members, and may be passed back.
    is.checkOptions("revision" in Object(calendar) ? pickDays(calendar) : calendar, DAYS_CHECKS);
    is.checkOptions(options, { ...CHANGE_CHECKS, expectedRevision: is.integer });
    const { weekend = [6, 7], days, coveredUntil } = calendar;
    const body = {
      weekend,
      no_weekend: weekend.length === 0,
      days,
      covered_until: coveredUntil,
      expected_revision: options.expectedRevision,
    };
    return (await this.#api.change<{ changed?: boolean }>(path("calendars", name), body, options)).changed ?? false;
  }

  /** Deletes a calendar that no active job uses. */
  async delete(name: string, options: ChangeOptions = {}): Promise<void> {
    is.nonEmptyString(name, "name");
    is.checkOptions(options, CHANGE_CHECKS);
    await this.#api.change(path("calendars", name), undefined, options);
  }
}

function pickDays({ weekend, days, coveredUntil }: CalendarDays): CalendarDays {
  return { weekend, days, coveredUntil };
}
