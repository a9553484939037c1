use etcd_client::{Certificate, Client, ConnectOptions, Error, TlsOptions};

pub async fn connect(user: &str, password: &str, endpoints: &[&str]) -> Result<Client, Error> {
    let ca = Certificate::from_pem(std::fs::read("ca.pem")?);
    let options = ConnectOptions::new()
        .with_tls(TlsOptions::new().ca_certificate(ca))
        .with_user(user, password)
        .with_auto_token_refresh(true);
    Client::connect(endpoints, Some(options)).await // ["https://127.0.0.1:23790"]
}
