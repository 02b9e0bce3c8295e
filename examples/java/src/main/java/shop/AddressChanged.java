package shop;

import tools.jackson.databind.json.JsonMapper;

/** The payload of the message address.changed. */
record AddressChanged(String address) {
    String json() {
        return JsonMapper.shared().writeValueAsString(this);
    }
}
