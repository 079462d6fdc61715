#include "node/protocols/mqtt/session/vhost.h"

#include "node/protocols/rules/vhost_choice.h"

struct slice mqtt_choose_vhost(const struct principal *p, const struct mqtt_settings *mqtt, struct slice user,
                               struct buf *vhost)
{
    struct vhost_choice choice = {.by_certificate = "mqtt_default_vhosts",
                                  .by_port = "mqtt_port_to_vhost_mapping",
                                  .otherwise = mqtt->vhost,
                                  .ignores_colons = mqtt->ignores_colons};
    return vhost_choose(p, &choice, user, vhost);
}
