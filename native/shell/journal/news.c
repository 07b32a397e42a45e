/* The journal's log lines. docs/reference/metrics-and-logs.md explains those that give no fix. */
#include <errno.h>
#include <string.h>

#include "shell/journal/files.h"

static const char *why_unused(enum journal_news news, int why)
{
    switch (news) {
    case NEWS_OUTDATED:
        return "is older than the horizon, and other hosts have run since";
    case NEWS_LEFT_BEHIND:
        return "counts only with those of the other hosts, which have gone on without it or have not come back";
    case NEWS_FILE_MISSING:
        return "lacks a file";
    case NEWS_DAMAGED:
        return "is damaged";
    case NEWS_OTHER_SECRET:
        return "was written under another PEER_SECRET";
    case NEWS_OTHER_VERSION:
        return "has the format of a later release";
    case NEWS_ROLLED_BACK:
        return "may lack writes, as after a rollback or a time without write access";
    default:
        return why ? strerror(why) : "does not fit into memory";
    }
}

static const char *why_unwritten(struct file_port *f)
{
    if (f->why)
        return strerror(f->why);
    return f->port.call->exists(&f->port, ".") ? strerror(ENOMEM) : "its folder is missing, and can't be made";
}

void news_tell(struct file_port *f, enum journal_news news)
{
    struct notices *n = &f->peerage->notices;
    const char *folder = f->place->folder;

    switch (news) {
    case NEWS_RECOVERED:
        notice_log(n, LOG_INFO, "Recovered the set values from the journal in %s", folder);
        break;
    case NEWS_POWER_LOST:
        notice_log(n, LOG_WARNING, "The host went down while the journal in %s was open: the writes of its last "
                   "two seconds may be lost, and one-time codes are dropped", folder);
        break;
    case NEWS_KEEPS_AGAIN:
        notice_log(n, LOG_INFO, "The journal in %s works again", folder);
        break;
    case NEWS_FAILED:
    case NEWS_HANGS:
        notice_log(n, LOG_WARNING, "The journal in %s can't be written (%s): a crash of all workers would lose the "
                   "set values", folder, news == NEWS_HANGS ? "the disk does not answer" : why_unwritten(f));
        break;
    case NEWS_FULL:
        notice_log(n, LOG_WARNING, "The journal in %s has no room for the set values: a crash of all workers would "
                   "lose them. %s", folder,
                   f->place->is_durable ? "Free some space in PEER_STATE_DIR" : "Set PEER_STATE_DIR to a directory on a disk");
        break;
    case NEWS_SCARCE:
        notice_limited(n, &f->scarcity, LOG_WARNING, "The journal in %s can't be opened for now (%s): writes and "
                       "recoveries may wait", folder, strerror(f->why ? f->why : ENOMEM));
        break;
    case NEWS_RESULTS_LOST:
        notice_log(n, LOG_WARNING, "The journal in %s has a damaged file of results: functions run again, and "
                   "counters may restart", folder);
        break;
    case NEWS_UNCOMPACTED:
        notice_log(n, LOG_WARNING, "The journal in %s can't be compacted (%s): it grows until it has no room. Put "
                   "PEER_STATE_DIR on a volume, and keep its files out of the image", folder, strerror(f->why));
        break;
    case NEWS_OUTSIDER:
        notice_log(n, LOG_INFO, "The journal in %s rests, because a worker of this host does not share it", folder);
        break;
    default:
        notice_log(n, LOG_WARNING, "Going on without the journal in %s: it %s%s", folder,
                   news == NEWS_UNREADABLE && f->why ? "can't be read: " : "",
                   why_unused(news, news == NEWS_UNREADABLE ? f->why : 0));
        break;
    }
}
